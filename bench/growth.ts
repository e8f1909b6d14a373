/**
 * Plots the time of a creation from 10,000 tasks to a million. Large services run without a network and on one that they
 * share, and small ones without a network and with one for each stack.
 *
 *     npm run bench -- growth docs/reference/growth.svg --full
 */
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Bench, Session } from './kit/bench.ts';
import { type Line, linePlot } from './kit/line-plot.ts';
import { create, createOnOneNetwork, createOnStackNetworks, type Row } from './million/rows.ts';
import { announce, runRow } from './million/run.ts';

type Counts = readonly number[];
type Series = 'plain' | 'networked' | 'stacks';

/** Every size keeps the ratio of the `million` benchmark: 200 tasks per worker. */
const WORKERS_PER_SERVICE = 5;
const STACK_REPLICAS = 10;

function seriesOf(session: Session): ReadonlyMap<string, readonly Row[]> {
  const replicas = session.size === 'tiny' ? 10 : 1000;
  // The numbers of services. The series with networks stop earlier, because a network's messages
  // grow with its tasks times its nodes.
  const { plain, networked, stacks } = session.pick<Record<Series, Counts>>({
    tiny: { plain: [1, 2], networked: [1], stacks: [1] },
    short: { plain: [10, 30, 100], networked: [10, 30], stacks: [10, 30] },
    full: { plain: [10, 30, 100, 300, 1000], networked: [10, 30, 100], stacks: [10, 30, 100] },
  });
  const rowsOf = (counts: Counts, row: Pick<Row, 'run' | 'hasNetworks'>, parts = 1): Row[] =>
    counts.map((services) => {
      const workers = services * WORKERS_PER_SERVICE;
      const size = { services: services * parts, replicas: replicas / parts, workers };
      return { ...row, size, managers: 1 };
    });
  // The same number of tasks, in services of ten replicas.
  const small = (row: Pick<Row, 'run' | 'hasNetworks'>): Row[] =>
    rowsOf(stacks, row, replicas / STACK_REPLICAS);
  return new Map([
    ['Large services, no network', rowsOf(plain, { run: create })],
    [
      'Large, one network, ports',
      rowsOf(networked, { run: createOnOneNetwork, hasNetworks: true }),
    ],
    ['Small services, no network', small({ run: create })],
    ['Small, a network for five', small({ run: createOnStackNetworks, hasNetworks: true })],
  ]);
}

async function pointOf(session: Session, label: string, row: Row): Promise<Line['points'][number]> {
  const tasks = row.size.services * row.size.replicas;
  const scenario = `${label}: ${tasks} tasks on ${row.size.workers} workers`;
  const figures = await runRow(session, row, undefined);
  for (const [, metric, unit, value] of figures)
    session.record({ scenario, side: 'skein', metric, unit, better: 'less' }, [value]);
  const seconds = figures.find(([, metric]) => metric === 'time')?.[3];
  assert(seconds !== undefined, 'the creation was not timed');
  return { x: tasks, y: seconds * 1000 };
}

async function run(session: Session): Promise<void> {
  const [file = 'bench-results/growth.svg'] = session.args;
  const series = seriesOf(session);
  announce(session, [...series.values()].flat(), 1);
  const lines: Line[] = [];
  for (const [label, rows] of series) {
    const points = [];
    for (const row of rows) points.push(await pointOf(session, label, row));
    lines.push({ label, points });
  }
  const svg = linePlot({
    title: 'Time until all tasks are RUNNING, on a manager that has just started',
    xLabel: 'Tasks, 200 on each simulated worker (single runs; both axes are logarithmic)',
    yText: (ms) => `${Number((ms / 1000).toPrecision(2))} s`,
    lines,
  });
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, svg);
  session.note(`wrote ${file}`);
}

export const bench: Bench = {
  about:
    'a plot of the creation from 10,000 tasks on, with no network, one large one, or many [FILE]',
  onRequest: true,
  run,
};
