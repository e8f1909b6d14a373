/** What a run of `peers` measures, from its size and flags. */
import type { Size } from '../kit/bench.ts';
import { count, parseFlags, select } from '../kit/flags.ts';

const SUBJECTS = ['skein', 'swarm', 'nomad', 'docker'] as const;
export type SubjectName = (typeof SUBJECTS)[number];

/**
 * The scenarios (*rows* of the result table), in the order in which they run. `idle` comes first,
 * because it measures nodes that have run nothing yet.
 */
const ROWS = [
  'idle',
  'one',
  'thirty',
  'update',
  'recovery',
  'early',
  'compose',
  'hundred',
] as const;
export type Row = (typeof ROWS)[number];

export type Plan = {
  readonly subjects: readonly SubjectName[];
  readonly rows: readonly { readonly row: Row; readonly rounds: number }[];
  /** The path of Skein's single binary. It is built if none is given. */
  readonly binary: string | undefined;
  /** The path of another Skein binary, which is measured as the subject `base`. */
  readonly base: string | undefined;
};

const ROUNDS: Readonly<Record<Size, Readonly<Record<Row, number>>>> = {
  tiny: { idle: 1, one: 1, thirty: 1, update: 1, recovery: 1, early: 1, compose: 1, hundred: 1 },
  short: { idle: 3, one: 9, thirty: 3, update: 3, recovery: 5, early: 5, compose: 5, hundred: 1 },
  full: { idle: 9, one: 21, thirty: 9, update: 9, recovery: 9, early: 9, compose: 9, hundred: 3 },
};

function flagsOf(args: readonly string[], size: Size) {
  const isTiny = size === 'tiny';
  const options = {
    subjects: { type: 'string', default: isTiny ? 'skein' : SUBJECTS.join(',') },
    rows: { type: 'string', default: isTiny ? 'idle,one' : ROWS.join(',') },
    rounds: { type: 'string' },
    binary: { type: 'string' },
    base: { type: 'string' },
  } as const;
  return parseFlags({ args: [...args], options });
}

/** @throws CannotRun for an invalid flag. */
export function planOf(args: readonly string[], size: Size): Plan {
  const { subjects, rows, rounds, binary, base } = flagsOf(args, size);
  return {
    subjects: select('subjects', subjects, SUBJECTS),
    rows: select('rows', rows, ROWS).map((row) => ({
      row,
      rounds: count('rounds', rounds) ?? ROUNDS[size][row],
    })),
    binary,
    base,
  };
}

/** The subjects' order in a round: each round begins with the next subject. */
export function rotated<T>(subjects: readonly T[], round: number): T[] {
  const first = round % subjects.length;
  return [...subjects.slice(first), ...subjects.slice(0, first)];
}
