/** Exit code 0 means the same in every command that stops or replaces a task. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { COMMANDS } from '../../../src/main/commands/index.ts';
import { Dice } from '../../compose/dice.ts';
import { RUNS_LONG } from '../../support/long.ts';
import { TEST_SEED } from '../../support/seed.ts';
import type { Container } from '../volumes/engine.ts';
import { type Case, CASES, type Past } from './cases.ts';
import { CHECKED_ELSEWHERE, DO_NOT_WAIT, REPLACE_NO_TASK } from './other-commands.ts';
import { type Fault, FAULTS, SERVICE, type Shape, Site } from './site.ts';

const { SKEIN_EXIT_FIRST, SKEIN_EXIT_SEEDS } = process.env;

/** Longer than a task with the fault runs. */
const AFTERWARDS_MS = 6000;

type Scenario = { readonly of: Case; readonly shape: Shape; readonly past: Past };

/** Consecutive seeds take the cases in turn. */
function scenarioOf(seed: number): Scenario {
  const dice = new Dice(seed);
  const of = CASES[seed % CASES.length] ?? assert.fail();
  const hasVolume = of.needs?.hasVolume ?? dice.chance(0.3);
  const shape: Shape = {
    replicas: hasVolume ? 1 : dice.between(1, 3),
    order: dice.chance(0.5) ? undefined : dice.pick(['start-first', 'stop-first'] as const),
    hasHealthCheck: dice.chance(0.5),
    hasRoute: dice.chance(0.8),
    crashesAfterMs: dice.pick([100, 400, 800]),
    hasVolume,
    ...of.needs,
  };
  return { of, shape, past: dice.pick(of.pasts) };
}

/** CI gives each case the fault that is hardest to notice, and one of the others. */
const faultsOf = (seed: number): readonly Fault[] =>
  RUNS_LONG
    ? FAULTS
    : ['answers 500', new Dice(seed + 1).pick(FAULTS.filter((each) => each !== 'answers 500'))];

async function prepare(site: Site, { of, past }: Scenario): Promise<void> {
  await site.open();
  await of.arrange?.(site);
  await site.must('deploy', ...site.release('1'));
  await site.world.pass(AFTERWARDS_MS);
  await of.prepare?.(site);
  if (past === 'stopped') await site.must('service:stop', SERVICE);
  if (past === 'failing') site.breakRunningTasks();
}

/** How the containers differ from what exit code 0 promises. */
function brokenPromise(site: Site, { of, shape }: Scenario): string | undefined {
  const { running, ready, answering } = site;
  if (of.effect === 'stops') return running.length > 0 ? 'a task still runs' : undefined;
  const mode = site.cluster.service(SERVICE)?.spec.mode;
  const wanted = mode?.case === 'replicated' ? Number(mode.value.replicas) : assert.fail();
  if (wanted === 0 && of.effect === 'starts') return 'the service is still stopped';
  if (ready.length < wanted) return `${ready.length} of ${wanted} tasks are ready`;
  const failing = ready.length - answering.length;
  if (shape.hasRoute && failing > 0) return `${failing} of ${ready.length} tasks answer 500`;
  return undefined;
}

const startsFirst = ({ order, hasRoute, hasVolume }: Shape): boolean =>
  !hasVolume && (order === 'start-first' || (order === undefined && hasRoute));

/** How the containers differ from what a failed restart of a healthy service promises. */
async function lostByRestart(
  site: Site,
  served: readonly Container[],
  exitCode: number,
): Promise<string | undefined> {
  if (exitCode === 5 && site.answering.length < Math.max(served.length, site.ready.length))
    return 'the previous version does not serve';
  if (!startsFirst(site.shape)) return undefined;
  await site.world.pass(AFTERWARDS_MS);
  const lost = served.filter(({ isRunning }) => !isRunning).length;
  return lost > 0 ? `${lost} of ${served.length} old tasks have stopped` : undefined;
}

/** Returns what is wrong with the command's exit code. */
async function play(seed: number, scenario: Scenario, fault: Fault): Promise<string | undefined> {
  const { of, shape, past } = scenario;
  using site = new Site(seed, shape);
  await prepare(site, scenario);
  site.fault = fault;
  site.attempts = 0;
  const served = site.answering;
  const { exitCode, output } = await site.shell.run([of.name, ...of.words(site)]);
  if (exitCode !== 0 && fault !== 'none' && of.restarts && past === 'healthy') {
    const lost = await lostByRestart(site, served, exitCode);
    return lost && `exits with ${exitCode}, but ${lost}\n${output}`;
  }
  if (exitCode !== 0 && fault === 'answers 500' && of.moves && startsFirst(shape)) {
    await site.world.pass(AFTERWARDS_MS);
    const isIntact = site.answering.length === served.length && site.ready.length === served.length;
    if (!isIntact)
      return `exits with ${exitCode}, but the old tasks no longer serve alone\n${output}`;
    return output.includes('answers 500') ? undefined : `does not name the cause\n${output}`;
  }
  if (exitCode !== 0) return fault === 'none' ? `exits with ${exitCode}\n${output}` : undefined;
  const startsTasks = of.effect === 'starts' || (of.effect !== 'stops' && past !== 'stopped');
  if (startsTasks && site.attempts === 0) return `replaces no task\n${output}`;
  const atExit = brokenPromise(site, scenario);
  if (atExit !== undefined) return `exits with 0, but ${atExit}\n${output}`;
  const { ready } = site;
  await site.world.pass(AFTERWARDS_MS);
  const lost = ready.filter(({ isRunning }) => !isRunning).length;
  return lost > 0
    ? `exits with 0, and then ${lost} of ${ready.length} tasks end\n${output}`
    : undefined;
}

test('[EDG64] each command is a case, or is listed once with the reason why it is none', () => {
  const cases = new Set(CASES.map(({ name }) => name));
  const listed = [...cases, ...Object.keys(CHECKED_ELSEWHERE), ...DO_NOT_WAIT, ...REPLACE_NO_TASK];
  assert.deepEqual(listed.toSorted(), Object.keys(COMMANDS).toSorted());
});

test('[EDG64] a command exits with 0 only if its services are ready and answer, and does so if they are', async (t) => {
  const first = Number(SKEIN_EXIT_FIRST ?? (TEST_SEED % 1_000_000n) * BigInt(CASES.length));
  const end = first + Number(SKEIN_EXIT_SEEDS ?? CASES.length * (RUNS_LONG ? 5 : 1));
  const failures: string[] = [];
  for (let seed = first; seed < end; seed += 1) {
    const scenario = scenarioOf(seed);
    const { of, past, shape } = scenario;
    for (const fault of faultsOf(seed)) {
      const title = `seed ${seed}: ${of.name} of a ${past} service, fault: ${fault}, ${JSON.stringify(shape)}`;
      const failure = await play(seed, scenario, fault).catch((error: unknown) =>
        error instanceof Error ? error.stack : Promise.reject(error),
      );
      if (failure !== undefined) failures.push(`${title}\n  ${failure}`);
    }
  }
  t.diagnostic(`seeds ${first} to ${end - 1}`);
  const replay = 'replay one with SKEIN_EXIT_FIRST=SEED SKEIN_EXIT_SEEDS=1';
  assert.ok(failures.length === 0, [...failures, replay].join('\n'));
});

test('[EDG103] [EDG104] a restart whose new tasks answer 500 keeps the old tasks that it can, and says so', async () => {
  const common = { hasHealthCheck: false, hasRoute: true, hasVolume: false, crashesAfterMs: 0 };
  for (const [order, replicas, expected] of [
    [undefined, 1, { exitCode: 5, answering: 1, started: 1 }],
    [undefined, 3, { exitCode: 5, answering: 3, started: 3 }],
    ['stop-first', 1, { exitCode: 1, answering: 0, started: 1 }],
  ] as const) {
    using site = new Site(1, { ...common, order, replicas });
    await site.open();
    await site.must('deploy', ...site.release('1'));
    site.fault = 'answers 500';
    const { exitCode, output } = await site.shell.run(['service:restart', SERVICE]);
    await site.world.pass(AFTERWARDS_MS);
    const { answering, faulty: started } = site;
    assert.deepEqual({ exitCode, answering: answering.length, started }, expected, output);
    assert.equal(site.ready.length, replicas);
  }
});

test('[SVC151] a move keeps a task whose replacement answers 500, unless it does so itself', async () => {
  const common = { hasHealthCheck: false, hasRoute: true, hasVolume: false, crashesAfterMs: 0 };
  const shape = { ...common, order: undefined, replicas: 3 };
  for (const of of CASES.filter(({ name }) => name === 'node:drain' || name === 'rebalance')) {
    assert.equal(await play(1, { of, shape, past: 'healthy' }, 'answers 500'), undefined);
    using site = new Site(1, shape);
    await prepare(site, { of, shape, past: 'failing' });
    site.fault = 'answers 500';
    const before = site.running;
    const { output } = await site.shell.run([of.name, ...of.words(site)]);
    assert.ok(
      before.some(({ isRunning }) => !isRunning),
      output,
    );
  }
});
