/**
 * Plots the time of one networked service against its number of tasks, beside Docker's manager if that can run.
 * After the file come the flags of `tasks`.
 *
 *     npm run bench -- plot docs/time-by-tasks.svg
 *     npm run bench -- plot out.svg -- --tasks 1000,10000 --rounds 3
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Bench, Session } from './kit/bench.ts';
import { type Line, linePlot } from './kit/line-plot.ts';
import { median } from './kit/stats.ts';
import { conditionsOf, HEADLINE, type Plan, planOf } from './tasks/plan.ts';
import { playAll, type Result } from './tasks/play.ts';

/** The first size also warms the managers up, so it is not the smallest. */
const SHORT: Plan = { ...HEADLINE, tasks: [1000, 250, 2000], like: 'docker', docker: true };

function lineOf(label: string, side: string, results: readonly Result[]): Line {
  const points = results.flatMap(({ tasks, isFirst, sides }) => {
    const times = sides.get(side)?.map(({ wallMs }) => wallMs);
    return isFirst || times === undefined ? [] : { x: tasks, y: median(times) };
  });
  return { label, points: points.toSorted((a, b) => a.x - b.x) };
}

async function run(session: Session): Promise<void> {
  const hasFile = session.args[0]?.startsWith('-') === false;
  const [file = 'bench-results/time-by-tasks.svg'] = hasFile ? session.args : [];
  const defaults = session.pick<Plan>({
    tiny: { ...SHORT, tasks: [4, 8], workers: 2, once: ['one'] },
    short: SHORT,
    full: { ...SHORT, tasks: [...SHORT.tasks, 5000, 10_000] },
  });
  const plan = planOf(session.args.slice(Number(hasFile)), defaults);
  const ways = new Map<string, Plan>([
    ['reports in batches', { ...plan, report: 'batched' }],
    ['a call for each state', { ...plan, report: 'each' }],
  ]);
  const results = await playAll(session, [...ways.values()]);
  const lines = [...ways].flatMap(([way, each]) => {
    const own = results.filter(({ conditions }) => conditions === conditionsOf(each));
    return [lineOf(`Docker, ${way}`, 'docker', own), lineOf(`Skein, ${way}`, 'skein', own)];
  });
  const svg = linePlot({
    title: 'Time from service create to RUNNING, with a network and a published port',
    xLabel: `Tasks, on ${plan.workers} simulated workers (medians of ${plan.rounds} rounds; both axes are logarithmic)`,
    yText: (ms) => `${Number((ms / 1000).toPrecision(2))} s`,
    lines: lines.filter(({ points }) => points.length > 0),
  });
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, svg);
  session.note(`wrote ${file}`);
}

export const bench: Bench = {
  about: "a plot of time against the number of tasks, beside Docker's manager [FILE]",
  hasTable: true,
  onRequest: true,
  run,
};
