/**
 * The headline: a service with a network and a published port is created and updated, by Skein's manager and by
 * Docker's in turn. Docker's needs root and an engine, and is left out without them.
 *
 *     npm run bench
 *     npm run bench -- headline -- --tasks 1000 --workers 10 --rounds 5
 */
import { whyNoEngine } from '../test/support/dockerd.ts';
import { LabNetwork } from '../test/support/lab-network.ts';
import { Undo } from '../test/support/undo.ts';
import type { Bench, Session } from './kit/bench.ts';
import { count, parseFlags } from './kit/flags.ts';
import { untilAtRest } from './support/process-stat.ts';
import { reportFigures } from './tasks/figures.ts';
import type { Measured } from './tasks/measure.ts';
import { HEADLINE, type Plan } from './tasks/plan.ts';
import { reportRatios } from './tasks/ratios.ts';
import { SHAPES } from './tasks/shapes.ts';
import { type Cleanup, dockerSide, placeIn, type Side, skeinSide } from './tasks/sides.ts';
import { ENGINE_SIDE, headlineTable } from './tasks/table.ts';

const SHORT = { tasks: 5000, workers: HEADLINE.workers, rounds: 3 };
const SIZES = { tiny: { tasks: 2, workers: 2, rounds: 1 }, short: SHORT, full: SHORT };
/**
 * As a warm-up, each manager first creates and updates a service with this fraction of the tasks.
 */
const WARM_UP_SHARE = 0.2;
/** How long a round of the default size takes, with its pauses, on two cores of a 2.4 GHz AMD EPYC. */
const ROUND_SECONDS = { skein: 36, docker: 102 };

function durationNote(tasks: number, rounds: number, hasDocker: boolean): string {
  const roundSeconds = ROUND_SECONDS.skein + (hasDocker ? ROUND_SECONDS.docker : 0);
  const minutes = Math.ceil(((rounds + WARM_UP_SHARE) * roundSeconds * tasks) / SHORT.tasks / 60);
  const time = minutes === 1 ? 'a minute' : `${minutes} minutes`;
  return `this takes roughly ${time} on two cores${hasDocker ? ", mostly for Docker's manager" : ''}`;
}

async function startSides(
  session: Session,
  { workers, hasDocker }: { readonly workers: number; readonly hasDocker: boolean },
  cleanup: Cleanup,
): Promise<Side[]> {
  const lab = hasDocker ? new LabNetwork(cleanup.undo) : undefined;
  const own: Plan = { ...HEADLINE, workers, docker: hasDocker };
  const engines: Plan = { ...own, like: 'docker', report: 'engine' };
  return [
    await skeinSide(own, cleanup, placeIn(lab)),
    { ...(await skeinSide(engines, cleanup, placeIn(lab))), name: ENGINE_SIDE },
    ...(lab === undefined ? [] : [await dockerSide(session, engines, cleanup, lab)]),
  ];
}

async function run(session: Session): Promise<void> {
  const text = { type: 'string' } as const;
  const options = { tasks: text, workers: text, rounds: text };
  const flags = parseFlags({ args: [...session.args], options });
  const size = (name: keyof typeof SHORT): number =>
    count(name, flags[name]) ?? session.pick(SIZES)[name];
  const [tasks, workers, rounds] = [size('tasks'), size('workers'), size('rounds')];
  const title = `${tasks.toLocaleString('en')} tasks on ${workers} workers`;
  const why = whyNoEngine();
  const hasDocker = why === undefined;
  if (!hasDocker) session.note(`without Docker's manager: ${why}`);
  session.note(durationNote(tasks, rounds, hasDocker));
  using undo = new Undo();
  await using stack = new AsyncDisposableStack();
  session.note('starting the managers and their workers ...');
  const sides = await startSides(session, { workers, hasDocker }, { undo, stack });
  if (session.size !== 'tiny') {
    session.note('  warming up ...');
    await Promise.all(sides.map((side) => SHAPES.update(side, Math.ceil(tasks * WARM_UP_SHARE))));
  }
  const results = new Map<string, Map<string, Measured[]>>();
  for (let round = 1; round <= rounds; round += 1) {
    for (const side of round % 2 === 1 ? sides : sides.toReversed()) {
      session.note(`  round ${round} of ${rounds}: ${side.name} ...`);
      const all = [...(await SHAPES.both(side, tasks)), ...(await SHAPES.slow(side, tasks))];
      for (const measured of all)
        results.getOrInsert(measured.shape, new Map()).getOrInsert(side.name, []).push(measured);
      // Wait until the manager is idle, so that removing its tasks does not slow down the next
      // side.
      await untilAtRest(side.manager.stat);
    }
    // A round takes minutes, so each one reports the results so far.
    for (const [shape, bySide] of results) {
      const scenario = `${shape}: ${title}`;
      for (const [side, measured] of bySide) reportFigures(session, { scenario, side }, measured);
      reportRatios(session, scenario, bySide);
    }
    session.note(headlineTable(`${title}, ${round} of ${rounds} rounds`, results));
  }
}

export const bench: Bench = {
  about: "the headline: 5,000 tasks are created and updated, beside Docker's manager",
  hasTable: true,
  run,
};
