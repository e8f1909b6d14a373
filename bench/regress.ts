/**
 * Compares the working tree with the last release, round by round, and exits with 1 if it is slower.
 *
 *     npm run bench -- regress
 *     npm run bench -- regress -- --base main --rows batched,each --tasks 10000 --rounds 12
 *     SKEIN_BASE=DIR npm run bench -- regress -- --workers 5000 --shape 5000x100000
 */
import { join } from 'node:path';
import { Undo } from '../test/support/undo.ts';
import type { Bench, Session } from './kit/bench.ts';
import { count, parseFlags, select } from './kit/flags.ts';
import { ratios } from './kit/stats.ts';
import { extractBase, preparedBase } from './regress/base.ts';
import { type Cost, type Row, ROWS, rowsOf } from './regress/rows.ts';
import { estimate, type Finding, summary, verdictOf } from './regress/verdict.ts';

const TREE = join(import.meta.dirname, '..');

const SHORT = { rows: ROWS.join(), workers: 500, shape: '1000x100000', tasks: 5000, rounds: 5 };
const DEFAULTS = {
  tiny: { rows: 'networked,assign', workers: 2, shape: '12x100', tasks: 10, rounds: 1 },
  short: SHORT,
  full: { ...SHORT, workers: 5000, rounds: 10 },
};

function planOf({ args, size }: Session) {
  const text = { type: 'string' } as const;
  const options = { base: text, rows: text, rounds: text, workers: text, shape: text, tasks: text };
  const flags = parseFlags({ args: [...args], options });
  const defaults = DEFAULTS[size];
  const all = rowsOf({
    workers: count('workers', flags.workers) ?? defaults.workers,
    shape: flags.shape ?? defaults.shape,
    tasks: count('tasks', flags.tasks) ?? defaults.tasks,
    isTiny: size === 'tiny',
  });
  const rows = select('rows', flags.rows ?? defaults.rows, ROWS).map((name) => ({
    name,
    row: all[name],
    // The `batched` row gets twice the rounds, because its rounds are the shortest and vary most.
    rounds: count('rounds', flags.rounds) ?? defaults.rounds * (name === 'batched' ? 2 : 1),
  }));
  return { rows, commit: flags.base };
}

async function measure(
  row: Row,
  rounds: number,
  base: string,
): Promise<Record<'skein' | 'base', Cost[]>> {
  using undo = new Undo();
  await using stack = new AsyncDisposableStack();
  const sides = {
    skein: await row.open(TREE, { undo, stack }),
    base: await row.open(base, { undo, stack }),
  };
  const costs: Record<keyof typeof sides, Cost[]> = { skein: [], base: [] };
  const order = ['skein', 'base'] as const;
  for (let round = 0; round < rounds; round += 1) {
    for (const side of round % 2 === 0 ? order : order.toReversed())
      costs[side].push(await sides[side]());
  }
  return costs;
}

async function run(session: Session): Promise<void> {
  const { rows, commit } = planOf(session);
  using undo = new Undo();
  // A tiny run compares the tree with itself, because it must work without the Git history.
  const directory = process.env['SKEIN_BASE'] ?? (session.size === 'tiny' ? TREE : undefined);
  const base =
    commit === undefined && directory !== undefined
      ? preparedBase(directory)
      : extractBase(TREE, commit, undo);
  session.note(`skein is the working tree, base is ${base.name}`);
  const findings: Finding[] = [];
  for (const { name, row, rounds } of rows) {
    session.note(`\n${name}: ${rounds === 1 ? 'one round' : `${rounds} rounds`}`);
    const costs = await measure(row, rounds, base.checkout);
    for (const metric of ['time', 'cpu'] as const) {
      const label = { scenario: row.scenario, metric, unit: 's', better: 'less' } as const;
      const ours = costs.skein.map((cost) => cost[metric]);
      const theirs = costs.base.map((cost) => cost[metric]);
      session.record({ ...label, side: 'skein' }, ours);
      session.record({ ...label, side: 'base' }, theirs);
      findings.push({ name: `${name} ${metric}`, ...estimate(ratios(ours, theirs)) });
    }
  }
  session.note(`\nCost as a multiple of ${base.name}, with its 98 % confidence interval:`);
  for (const line of summary(findings)) session.note(line);
  if (findings.some((finding) => verdictOf(finding) === 'SLOWER')) process.exitCode = 1;
}

export const bench: Bench = {
  about: 'the working tree against the last release: what has become slower',
  onRequest: true,
  run,
};
