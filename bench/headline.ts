/**
 * The headline: one large service, and many small stacks, on Skein's manager and on Docker's in turn. Docker's needs root
 * and an engine, and is left out without them.
 *
 *     npm run bench
 *     npm run bench -- headline --full
 *     npm run bench -- headline -- --shapes stacks --rounds 3 --base eb607663
 */
import { whyNoEngine } from '../test/support/dockerd.ts';
import { LabNetwork } from '../test/support/lab-network.ts';
import { Undo } from '../test/support/undo.ts';
import type { Bench, Session } from './kit/bench.ts';
import { count, parseFlags, select } from './kit/flags.ts';
import { sum } from './kit/stats.ts';
import { untilAtRest } from './support/process-stat.ts';
import { reportFigures } from './tasks/figures.ts';
import type { Measured } from './tasks/measure.ts';
import { HEADLINE, type Plan, STACK_SHAPES } from './tasks/plan.ts';
import { reportRatios, withEngines } from './tasks/ratios.ts';
import { SHAPES } from './tasks/shapes.ts';
import { baseOf, type Cleanup, dockerSide, placeIn, type Side, skeinSide } from './tasks/sides.ts';
import { STACK_REPLICAS } from './tasks/stacks.ts';
import { headlineTable } from './tasks/table.ts';

const NAMES = ['both', 'slow', 'stacks', 'apps'] as const;

const SIZES = {
  tiny: { shapes: NAMES.join(), tasks: 2, services: 5, workers: 2, rounds: 1 },
  short: { shapes: 'both,stacks,apps', tasks: 2000, services: 500, workers: 20, rounds: 1 },
  full: { shapes: NAMES.join(), tasks: 5000, services: 500, workers: HEADLINE.workers, rounds: 3 },
};
/** As a warm-up, each manager first does the work with this fraction of the tasks. */
const WARM_UP_SHARE = 0.2;
/**
 * Rough times on two cores of a 2.6 GHz AMD EPYC: for starting a cluster, for the pauses around one workload, and
 * for 1,000 tasks of each workload, with their removal. That time grows with this power of the tasks.
 */
const SECONDS = {
  skein: { start: 4, pauses: 4, both: 2, slow: 1, stacks: 2, apps: 3, power: 1 },
  docker: { start: 8, pauses: 4, both: 7, slow: 1, stacks: 4, apps: 0, power: 1.7 },
};

type Work = {
  readonly name: (typeof NAMES)[number];
  readonly tasks: number;
  readonly workers: number;
};

type Options = {
  readonly works: readonly Work[];
  readonly rounds: number;
  readonly base: string | undefined;
};

function optionsOf({ args, pick }: Session): Options {
  const text = { type: 'string' } as const;
  const sizes = { tasks: text, services: text, workers: text, rounds: text };
  const flags = parseFlags({ args: [...args], options: { ...sizes, shapes: text, base: text } });
  const defaults = pick(SIZES);
  const size = (name: keyof typeof sizes, usual = defaults[name]): number =>
    count(name, flags[name]) ?? usual;
  const large = { tasks: size('tasks'), workers: size('workers') };
  const stacks = {
    tasks: size('services') * STACK_REPLICAS,
    workers: size('workers', Math.min(defaults.workers, SIZES.short.workers)),
  };
  const works = select('shapes', flags.shapes ?? defaults.shapes, NAMES).map((name) => ({
    name,
    ...(STACK_SHAPES.includes(name) ? stacks : large),
  }));
  return { works, rounds: size('rounds'), base: flags.base };
}

/** Works with the same number of workers share their clusters. */
const byWorkers = (works: readonly Work[]) => Map.groupBy(works, ({ workers }) => workers);

/** Routes and volumes are features of Skein's own workers. */
const worksFor = (like: Plan['like'], works: readonly Work[]): readonly Work[] =>
  works.filter(({ name }) => like === 'skein' || name !== 'apps');

function durationNote({ works, rounds }: Options, skeins: number, hasDocker: boolean): string {
  const secondsOf = (cost: typeof SECONDS.skein, like: Plan['like']): number => {
    const one = ({ name, tasks }: Work) => cost.pauses + cost[name] * (tasks / 1000) ** cost.power;
    const round = sum(worksFor(like, works).map(one));
    return byWorkers(works).size * cost.start + (rounds + WARM_UP_SHARE) * round;
  };
  const skein = secondsOf(SECONDS.skein, 'skein') + secondsOf(SECONDS.skein, 'docker');
  const docker = hasDocker ? secondsOf(SECONDS.docker, 'docker') : 0;
  const minutes = Math.ceil((skeins * skein + docker) / 60);
  return `this takes roughly ${minutes === 1 ? 'a minute' : `${minutes} minutes`} on two cores`;
}

/** @param checkouts the versions of Skein; undefined stands for this one */
async function startSides(
  session: Session,
  own: Plan,
  checkouts: readonly (string | undefined)[],
  cleanup: Cleanup,
): Promise<Side[]> {
  const lab = own.docker ? new LabNetwork(cleanup.undo) : undefined;
  const engines: Plan = { ...own, like: 'docker', report: 'engine' };
  const sides: Side[] = [];
  for (const plan of [own, engines]) {
    for (const checkout of checkouts) {
      const side = await skeinSide(plan, cleanup, { ...placeIn(lab), checkout });
      sides.push(plan === own ? side : { ...side, name: withEngines(side.name) });
    }
  }
  if (lab !== undefined) sides.push(await dockerSide(session, engines, cleanup, lab));
  return sides;
}

async function warmUp(side: Side, works: readonly Work[]): Promise<void> {
  const isStacks = ({ name }: Work): boolean => STACK_SHAPES.includes(name);
  const sizes = new Map(
    works.map((work) => [isStacks(work) ? SHAPES.stacks : SHAPES.update, work]),
  );
  for (const [shape, { tasks }] of sizes) await shape(side, Math.ceil(tasks * WARM_UP_SHARE));
}

async function runRounds(
  session: Session,
  sides: readonly Side[],
  { works, rounds }: Options,
  title: string,
): Promise<void> {
  const results = new Map<string, Map<string, Measured[]>>();
  async function runWorks(side: Side, round: number): Promise<void> {
    for (const { name, tasks } of worksFor(side.plan.like, works)) {
      session.note(`  round ${round} of ${rounds}: "${name}" on ${side.name} ...`);
      for (const measured of await SHAPES[name](side, tasks)) {
        const work = `${measured.shape}, ${tasks.toLocaleString('en')} tasks`;
        results.getOrInsert(work, new Map()).getOrInsert(side.name, []).push(measured);
      }
    }
  }
  for (let round = 1; round <= rounds; round += 1) {
    for (const side of round % 2 === 1 ? sides : sides.toReversed()) {
      await runWorks(side, round);
      // Wait until the manager is idle, so that removing its tasks does not slow down the next
      // side.
      await untilAtRest(side.manager.stat);
    }
    // A round takes minutes, so each one reports the results so far.
    for (const [work, bySide] of results) {
      const scenario = `${work} on ${title}`;
      for (const [side, measured] of bySide) reportFigures(session, { scenario, side }, measured);
      reportRatios(session, scenario, bySide);
    }
    session.note(headlineTable(`${title}, ${round} of ${rounds} rounds`, results));
  }
}

async function run(session: Session): Promise<void> {
  const options = optionsOf(session);
  const why = whyNoEngine();
  const docker = why === undefined;
  if (!docker) session.note(`without Docker's manager: ${why}`);
  using undoBase = new Undo();
  const base = baseOf(options, undoBase);
  if (base !== undefined) session.note(`base is ${base.name}`);
  const checkouts = base === undefined ? [undefined] : [undefined, base.checkout];
  session.note(durationNote(options, checkouts.length, docker));
  for (const [workers, works] of byWorkers(options.works)) {
    using undo = new Undo();
    await using stack = new AsyncDisposableStack();
    session.note(`starting the managers, with ${workers} workers each ...`);
    const plan = { ...HEADLINE, workers, docker };
    const sides = await startSides(session, plan, checkouts, { undo, stack });
    if (session.size !== 'tiny') {
      session.note('  warming up ...');
      await Promise.all(sides.map((side) => warmUp(side, works)));
    }
    await runRounds(session, sides, { ...options, works }, `${workers} workers`);
  }
}

export const bench: Bench = {
  about: "the headline: one large service and many small stacks, beside Docker's manager",
  hasTable: true,
  run,
};
