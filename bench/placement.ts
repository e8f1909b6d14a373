/**
 * Measures the scheduler's core alone, in decisions per second, on the scenarios of SwarmKit's
 * scheduler benchmark and on harder ones. Each runs with one service per task, and with tasks
 * grouped into services. Before a scenario is timed, every decision is checked against a simple
 * heap-based scheduler, which is itself checked against the brute-force oracle.
 *
 * The time includes receiving the shapes and tasks, and the scheduling passes. Nodes and profiles
 * are loaded beforehand, as in a running cluster.
 *
 * `npm run bench -- placement TEXT` runs the scenarios whose name contains TEXT. If SKEIN_BASE is
 * the directory of another checkout, that one's scheduler is measured instead. Compare the two in
 * separate runs: in one process they were seen to halve each other's speed.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Placer } from '../src/workers/placement/core/placer.ts';
import { Oracle } from '../src/workers/placement/core/testing/oracle.ts';
import type { Bench, Round, Session } from './kit/bench.ts';
import type { Change, PlacementAlgorithm } from './placement/algorithm.ts';
import { begin, check, play, write, type Script } from './placement/play.ts';
import { FULL, SHORT, TINY, type Grouping, type Scenario } from './placement/scenarios.ts';

const GOAL = { atLeast: 2_000_000 };

/**
 * The minimum number of decisions per round, because the clocks are coarse. A small scenario is
 * repeated on several scheduler instances.
 */
const PER_ROUND_MIN = 500_000;

/**
 * Asserts that the heap-based reference scheduler makes the same decisions as the brute-force
 * oracle.
 */
function checkHeap(script: Script, name: string): void {
  const oracle = new Oracle();
  const profiles = new Map(
    script.before
      .flat()
      .flatMap((printed) => (printed.t === 'profile' ? [[printed.profile, printed.facts]] : [])),
  );
  const apply = (printed: Change): void => {
    if (printed.t === 'node') {
      oracle.nodes.set(printed.node, printed.facts);
    } else if (printed.t === 'shapes') {
      printed.shapes.forEach((shape, i) => {
        const known = profiles.get(printed.profiles[i] ?? -1);
        assert.ok(known !== undefined);
        oracle.addShape(shape, printed.services[i] ?? -1, known);
      });
    } else if (printed.t === 'place') {
      printed.tasks.forEach((task, i) => oracle.place(task, printed.shapes[i] ?? -1));
    } else if (printed.t === 'gone') {
      printed.tasks.forEach((task) => oracle.tasks.delete(task));
    } else {
      assert.ok(printed.t === 'profile' || printed.t === 'shapesGone');
    }
  };
  for (const part of script.before) {
    part.forEach(apply);
    oracle.turn(0);
  }
  const decided = script.parts.flatMap((part) => {
    part.forEach(apply);
    return oracle.turn(0);
  });
  const wanted = Array.from(script.tasks, (task, i) => [task, script.nodes[i]]);
  assert.deepEqual(
    decided.map(({ task, node }) => [task, node]),
    wanted,
    `${name}: the plain heap differs from the oracle`,
  );
}

/**
 * Returns the setup of a round, which runs the script on enough scheduler instances to reach
 * `PER_ROUND_MIN` decisions.
 */
function rounds(make: () => PlacementAlgorithm, script: Script): () => Round {
  const count = Math.ceil(PER_ROUND_MIN / script.tasks.length);
  return () => {
    const engines = Array.from({ length: count }, () => begin(make(), script));
    return () => engines.reduce((sum, engine) => sum + play(engine, script), 0);
  };
}

function nameOf({ name, turns, services }: Scenario, grouping: Grouping): string {
  const inTurns = turns === 1 ? '' : ` in ${turns} turns`;
  const of = services === 1 ? 'one service' : `${services} services`;
  return `${name}${inTurns}, ${grouping === 'alone' ? 'groups of one' : of}`;
}

type Makers = Readonly<Record<string, () => PlacementAlgorithm>>;

async function measure(
  session: Session,
  { scenario, grouping, makers }: { scenario: Scenario; grouping: Grouping; makers: Makers },
): Promise<void> {
  const script = write(scenario, grouping);
  const name = nameOf(scenario, grouping);
  if (session.size === 'tiny') checkHeap(script, name);
  for (const make of Object.values(makers)) check(begin(make(), script), script, name);
  if (session.size === 'tiny') {
    session.record(
      { scenario: name, side: 'checked', metric: 'result', unit: 'decisions', better: 'more' },
      [script.tasks.length],
    );
    return;
  }
  await session.compare(
    { scenario: name, things: 'decisions', rounds: session.pick({ tiny: 1, short: 5, full: 9 }) },
    Object.entries(makers).map(([side, make]) => {
      const goal = side === 'engine' ? GOAL : undefined;
      return { name: side, prepare: rounds(make, script), goal };
    }),
  );
}

/** Returns a factory for this checkout's scheduler, or for that of the checkout in SKEIN_BASE. */
async function makersOf(): Promise<Makers> {
  const folder = process.env['SKEIN_BASE'];
  if (folder === undefined) return { engine: () => new Placer() };
  const file = join(folder, 'src/workers/placement/core/placer.ts');
  const loaded: { readonly Placer: typeof Placer } = await import(pathToFileURL(file).href);
  return { base: () => new loaded.Placer() };
}

/**
 * Settings, in bytes, that make glibc keep freed memory. Each round has a new scheduler, whose
 * arrays grow from nothing. By default glibc returns each outgrown array to the kernel, and the
 * page faults for the next can cost more than the decisions. A long-running thread, whose arrays
 * have already grown, does not pay that.
 */
const KEEP_FREED_MEMORY = {
  MALLOC_MMAP_THRESHOLD_: String(2 ** 25),
  MALLOC_TRIM_THRESHOLD_: String(2 ** 31),
  MALLOC_TOP_PAD_: String(2 ** 26),
};

export const bench: Bench = {
  environment: KEEP_FREED_MEMORY,
  about: 'decisions a second of the placement core, each checked against a plain heap [TEXT]',
  run: async (session) => {
    const makers = await makersOf();
    const [text = ''] = session.args;
    const scenarios = session.pick({ tiny: TINY, short: SHORT, full: FULL });
    for (const scenario of scenarios) {
      for (const grouping of ['alone', 'services'] as const) {
        if (!nameOf(scenario, grouping).includes(text)) continue;
        await measure(session, { scenario, grouping, makers });
      }
    }
  },
};
