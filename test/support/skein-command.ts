/** Which program the tests run as `skein`: the source, or the single file in `SKEIN_TEST_BINARY`. */
import { join, resolve } from 'node:path';

const SOURCE = join(import.meta.dirname, '../../bin/skein.ts');
const named = process.env['SKEIN_TEST_BINARY'] ?? '';

/** The single file, built from this checkout. It starts with a fraction of the source's CPU time. */
export const TEST_BINARY: string | undefined = named === '' ? undefined : resolve(named);

/** The words that run Skein. @param entry `bin/skein.ts` of another version, which runs from source */
export function skeinCommand(entry = SOURCE): readonly [string, ...string[]] {
  return entry === SOURCE && TEST_BINARY !== undefined ? [TEST_BINARY] : [process.execPath, entry];
}

/** The same as one executable: the single file, or the script that starts the source. */
export const SKEIN: string = TEST_BINARY ?? join(import.meta.dirname, '../../bin/skein');
