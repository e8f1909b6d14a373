/** Compares a range of seeds. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { compared, type Verdict } from './compare.ts';
import { generatedProject } from './project.ts';

/** Refusals of only one side that `test/compose/README.md` lists. Every other one is a failure. */
const DOCUMENTED: Partial<Record<Verdict['kind'], readonly RegExp[]>> = {
  // Only the message is compared here. That a value in use is refused has its own test.
  'only Compose refuses': [
    /^error while interpolating .*required variable/,
    /^invalid interpolation format/,
  ],
};

export type Outcome = Verdict & { readonly seed: number; readonly isFailure: boolean };

function isFailure({ kind, details }: Verdict): boolean {
  if (kind === 'same' || kind === 'both refuse') return false;
  return !details.every((line) => DOCUMENTED[kind]?.some((pattern) => pattern.test(line)));
}

/** @param keepIn a directory in which each project stays, under its seed */
export async function* outcomes(
  from: number,
  count: number,
  keepIn?: string,
): AsyncGenerator<Outcome> {
  for (let seed = from; seed < from + count; seed += 1) {
    const root =
      keepIn === undefined
        ? mkdtempSync(join(tmpdir(), 'skein-compose-'))
        : join(keepIn, String(seed));
    try {
      const verdict = await compared(generatedProject(seed), root);
      yield { ...verdict, seed, isFailure: isFailure(verdict) };
    } finally {
      if (keepIn === undefined) rmSync(root, { recursive: true, force: true });
    }
  }
}

export const reportOf = ({ seed, kind, details }: Outcome): string =>
  [`seed ${seed}: ${kind}`, ...details.map((line) => `  ${line}`)].join('\n');
