/**
 * Plots the time of one networked service against its number of tasks, beside Docker's manager if that can run.
 * After the file come the flags of `tasks`.
 *
 *     npm run bench -- plot time-by-tasks.svg
 *     npm run bench -- plot out.svg -- --tasks 1000,10000 --rounds 3
 *     npm run bench -- plot out.svg results.jsonl     draws what earlier runs wrote with --json
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Bench, Session } from './kit/bench.ts';
import { CannotRun } from './kit/cannot-run.ts';
import { type Line, linePlot } from './kit/line-plot.ts';
import { readLines } from './kit/lines.ts';
import { median, sorted } from './kit/stats.ts';
import { HEADLINE, type Plan, planOf, scenarioOf } from './tasks/plan.ts';
import { playAll } from './tasks/play.ts';
import { ONE } from './tasks/shapes.ts';

/** The first size also warms the managers up, so it is not the smallest. */
const SHORT: Plan = { ...HEADLINE, tasks: [500, 100, 2000], like: 'docker', docker: true };

const WAYS = [
  ['reports in batches', 'batched'],
  ['a call for each state', 'each'],
] as const;

/** The median time of one side in one scenario, if it was measured. */
type Times = (scenario: string, side: string) => number | undefined;

async function measureTimes(session: Session, plan: Plan): Promise<Times> {
  const results = await playAll(
    session,
    WAYS.map(([, report]) => ({ ...plan, report })),
  );
  return (scenario, side) => {
    const rounds = results.find((result) => result.scenario === scenario)?.sides.get(side);
    return rounds && median(rounds.map(({ wallMs }) => wallMs));
  };
}

function readTimes(json: string, { rounds }: Plan): Times {
  const times = readLines(json)
    .filter((line) => line.t === 'figure')
    .filter(({ metric, samples }) => metric === 'wall' && samples.length === rounds);
  return (scenario, side) => {
    const found = times.findLast((line) => line.scenario === scenario && line.side === side);
    if (found !== undefined) return found.median;
    throw new CannotRun(`${json} lacks ${rounds} rounds of ${side} for "${scenario}"`);
  };
}

function pointsOf(plan: Plan, side: string, times: Times): Line['points'] {
  return sorted(plan.tasks).flatMap((tasks) => {
    const ms = times(scenarioOf(ONE, { ...plan, tasks }), side);
    return ms === undefined ? [] : { x: tasks, y: ms };
  });
}

async function run(session: Session): Promise<void> {
  const { args } = session;
  const firstFlag = args.findIndex((arg) => arg.startsWith('-'));
  const files = args.slice(0, firstFlag === -1 ? undefined : firstFlag);
  const [file = 'bench-results/time-by-tasks.svg', json] = files;
  const defaults = session.pick<Plan>({
    tiny: { ...SHORT, tasks: [4, 8], workers: 2, rounds: 1, once: ['one'] },
    short: SHORT,
    full: { ...SHORT, tasks: [...SHORT.tasks, 5000, 10_000] },
  });
  const plan = planOf(args.slice(files.length), defaults);
  const times = json === undefined ? await measureTimes(session, plan) : readTimes(json, plan);
  const lines = WAYS.flatMap(([way, report]) => [
    { label: `Docker, ${way}`, points: pointsOf({ ...plan, report }, 'docker', times) },
    { label: `Skein, ${way}`, points: pointsOf({ ...plan, report }, 'skein', times) },
  ]);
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
  about: "a plot of time against the number of tasks, beside Docker's manager [FILE [JSON]]",
  hasTable: true,
  onRequest: true,
  run,
};
