/** Chooses the Skein binary for a benchmark with real nodes. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { run } from '../../test/support/run.ts';
import type { Session } from '../kit/bench.ts';
import { CannotRun } from '../kit/cannot-run.ts';

/**
 * Returns the binary to measure, and builds it if none is given. Undefined for a tiny run, which
 * uses the source.
 */
export function skeinBinary(binary: string | undefined, session: Session): string | undefined {
  if (binary !== undefined) {
    if (!existsSync(binary)) throw new CannotRun(`--binary ${binary} does not exist`);
    return resolve(binary);
  }
  if (session.size === 'tiny') return undefined;
  session.note('building the single file ...');
  return run(process.execPath, join(import.meta.dirname, '../../tools/binary/build.ts')).trim();
}
