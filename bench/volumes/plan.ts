/** What a run of `volumes` measures, from its flags and its size. */
import type { Size } from '../kit/bench.ts';
import { CannotRun } from '../kit/cannot-run.ts';
import { count, parseFlags, select } from '../kit/flags.ts';

const ROWS = ['copy', 'backup', 'several', 'move', 'frequent', 'pgbench'] as const;
const SIDES = ['pool', 'ext4'] as const;

export type Side = (typeof SIDES)[number];
export type Data = {
  readonly kind: 'postgres' | 'files';
  readonly name: string;
  /** MiB of Postgres, or the number of files. */
  readonly amount: number;
};

const BY_SIZE = {
  tiny: { data: '16MiB', rounds: 1, everySeconds: 10, frequentSeconds: 1 },
  short: { data: '1GiB', rounds: 3, everySeconds: 30, frequentSeconds: 120 },
  full: { data: '1GiB,10GiB,200000files', rounds: 5, everySeconds: 30, frequentSeconds: 600 },
} as const;

/** A unit of pgbench's scale is 15 MiB. */
const PGBENCH = {
  tiny: { scale: 1, seconds: 1, snapshots: 3 },
  short: { scale: 20, seconds: 10, snapshots: 100 },
  full: { scale: 68, seconds: 20, snapshots: 1000 },
} as const;

export type Plan = {
  readonly rows: readonly (typeof ROWS)[number][];
  readonly sides: readonly Side[];
  readonly data: readonly Data[];
  readonly rounds: number;
  /** The time between two copies, except in the row `frequent`. */
  readonly everySeconds: number;
  readonly frequentSeconds: number;
  readonly pgbench: Readonly<Record<'scale' | 'seconds' | 'snapshots', number>>;
  readonly binary: string | undefined;
};

function dataOf(text: string): Data {
  const [, digits, unit] = /^([1-9]\d*)(MiB|GiB|files)$/.exec(text) ?? [];
  const amount = Number(digits);
  if (unit === undefined)
    throw new CannotRun(`--data takes a list such as 500MiB,10GiB,200000files, not "${text}"`);
  if (unit === 'files') return { kind: 'files', name: `${amount} files`, amount };
  const name = `Postgres of ${amount} ${unit}`;
  return { kind: 'postgres', name, amount: unit === 'GiB' ? amount * 1024 : amount };
}

export function planOf(args: readonly string[], size: Size): Plan {
  const text = { type: 'string' } as const;
  const options = { rows: text, subjects: text, data: text, rounds: text, minutes: text };
  const flags = parseFlags({ args: [...args], options: { ...options, binary: text } });
  const defaults = BY_SIZE[size];
  const minutes = count('minutes', flags.minutes);
  return {
    rows: select('rows', flags.rows ?? ROWS.join(), ROWS),
    sides: select('subjects', flags.subjects ?? (size === 'tiny' ? 'pool' : SIDES.join()), SIDES),
    data: (flags.data ?? defaults.data).split(',').map(dataOf),
    rounds: count('rounds', flags.rounds) ?? defaults.rounds,
    everySeconds: defaults.everySeconds,
    frequentSeconds: minutes === undefined ? defaults.frequentSeconds : minutes * 60,
    pgbench: PGBENCH[size],
    binary: flags.binary,
  };
}
