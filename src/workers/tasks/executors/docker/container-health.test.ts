/** What counts of Docker's own checks when it calls a container unhealthy, and how the checks continue. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { MockEngine } from '../../../../../test/support/mock-engine.ts';
import { engineClient } from '../../../../shared/host/docker/client.ts';
import { virtualTime } from '../../../../../test/support/virtual-time.ts';
import { ContainerHealth } from './container-health.ts';
import { EngineEvents } from './events.ts';

const ago = (seconds: number): string => new Date(Date.now() - seconds * 1000).toISOString();

type Case = {
  /** Docker's status before `unhealthy`. A restarted worker has seen none. */
  readonly seen?: string;
  readonly ageS?: number;
  /** How many seconds ago the checks in Docker's log have failed. */
  readonly failedS?: readonly number[];
  readonly streak?: number;
  readonly retries?: number;
  readonly intervalS?: number;
  readonly startTimeoutS?: number;
  readonly isTrial?: boolean;
  readonly listens?: () => Promise<boolean>;
};

/** A container with a start period of 300 s. `run` gives a check's exit code, or the engine's refusal. */
async function open(t: TestContext, found: Case, run = (): number | 'paused' => 0) {
  const { seen, ageS = 1000, failedS = [], streak = failedS.length, retries = 3 } = found;
  let ExitCode: number | 'paused' = 0;
  const engine = await MockEngine.start(({ url = '' }, response) => {
    if (url.includes('/containers/c1/exec')) ExitCode = run();
    if (ExitCode === 'paused') response.writeHead(409).end('{"message":"is paused"}');
    else if (url.includes('/start'))
      response.socket?.end('HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
    else response.end(JSON.stringify({ Id: 'e1', Pid: 7, Running: false, ExitCode }));
  });
  const docker = engineClient({ socketPath: engine.socketPath });
  const events = new EngineEvents(docker, 'n1');
  const log = { info: () => undefined, warn: () => undefined };
  const health = new ContainerHealth({ docker, events, log }, 'db', found.listens);
  t.after(() => {
    health.stop();
    return engine[Symbol.asyncDispose]();
  });
  const Log = failedS.map((each) => ({
    Start: ago(each),
    End: ago(each),
    ExitCode: 1,
    Output: '',
  }));
  const Interval = (found.intervalS ?? 10) * 1e9;
  const Healthcheck = { Test: ['CMD', 'ok'], Interval, StartPeriod: 300e9, Retries: retries };
  const StartedAt = ago(ageS);
  const judge = (Status = 'unhealthy'): string | undefined => {
    const State = { Running: true, StartedAt, Health: { Status, FailingStreak: streak, Log } };
    // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the other fields are not read
    const inspected = { Id: 'c1', Config: { Healthcheck }, State } as Parameters<
      typeof health.judge
    >[0];
    return health.judge(inspected, (found.startTimeoutS ?? 0) * 1000, found.isTrial).Health?.Status;
  };
  if (seen !== undefined) judge(seen);
  return { health, judge, Log, clock: events.clockOf('db') };
}

test("[DOC105] Docker's verdict holds only if enough of its failures count", async (t) => {
  const failedS = [21, 11, 1];
  const cases: readonly (readonly [string, Case, string])[] = [
    ['a pause of a healthy container', { seen: 'healthy' }, 'healthy'],
    ['a pause before the first check', { seen: 'starting' }, 'starting'],
    ['failures in the start period', { seen: 'starting', ageS: 100, failedS }, 'starting'],
    ['failures after it', { seen: 'starting', failedS }, 'unhealthy'],
    ['failures in it after a success', { seen: 'healthy', ageS: 100, failedS }, 'unhealthy'],
    [
      'more retries than log entries',
      { seen: 'healthy', failedS, streak: 9, retries: 9 },
      'unhealthy',
    ],
    ['recent failures before a restart', { failedS }, 'unhealthy'],
    ['old failures before a restart', { failedS: [600, 500, 400] }, 'starting'],
    ['a streak from the start period', { ageS: 305, failedS, streak: 30 }, 'starting'],
  ];
  for (const [name, found, status] of cases) {
    const { health, judge } = await open(t, found);
    assert.equal(judge(), status, name);
    health.stop();
  }
});

test('[DOC105] a success between two pauses ends the start period', async (t) => {
  const { judge, Log } = await open(t, { seen: 'starting', ageS: 1 });
  assert.equal(judge(), 'starting');
  Log.push({ Start: ago(0), End: ago(0), ExitCode: 0, Output: '' });
  assert.equal(judge(), 'healthy');
});

test('[DOC105] a failure that a pause may have caused is repeated once, and a refusal is no failure', async (t) => {
  let runs = 0;
  const found = { seen: 'healthy', retries: 1, intervalS: 0.01 };
  const { health, judge, clock } = await open(t, found, () => {
    clock.pause();
    clock.resume();
    return (runs += 1) === 1 ? 'paused' : 1;
  });
  while (judge() === 'healthy') await health.changed();
  assert.deepEqual([judge(), runs], ['unhealthy', 3]);
});

test('[DOC105] paused time does not use up the start period', async (t) => {
  const { judge, clock } = await open(t, { seen: 'starting', ageS: 330, failedS: [21, 11, 1] });
  let nowMs = performance.now();
  t.mock.method(performance, 'now', () => nowMs);
  clock.pause();
  nowMs += 60_000;
  clock.resume();
  assert.equal(judge(), 'starting');
});

test('[DOC120] only a container that was never healthy gets the start timeout', async (t) => {
  const failedS = [21, 11, 1];
  const cases: readonly (readonly [string, Case, string])[] = [
    ['within it', { seen: 'starting', startTimeoutS: 2000 }, 'starting'],
    ['within it, after a restart of the worker', { startTimeoutS: 2000 }, 'starting'],
    ['after it', { seen: 'starting', startTimeoutS: 900 }, 'unhealthy'],
    ['after a success', { seen: 'healthy', startTimeoutS: 2000 }, 'unhealthy'],
  ];
  for (const [name, found, status] of cases) {
    const { health, judge } = await open(t, { ...found, failedS });
    assert.deepEqual([judge(), health.isFailing], [status, true], name);
    health.stop();
  }
});

test('[DOC120] a slow start ends with a success, or when its timeout has passed', async (t) => {
  const found = { seen: 'starting', failedS: [0], retries: 1, intervalS: 0.01 };
  for (const [code, status] of [
    [0, 'healthy'],
    [1, 'unhealthy'],
  ] as const) {
    const startTimeoutS = code === 0 ? 2000 : 1000.3;
    const { health, judge } = await open(t, { ...found, startTimeoutS }, () => code);
    while (judge() === 'starting') await health.changed();
    assert.equal(judge(), status);
    health.stop();
  }
});

test("[DOC5] a check's output becomes one short line of plain text", async (t) => {
  const { health } = await open(t, {});
  const shown = (Output: string): string | undefined => {
    const Health = { Log: [{ ExitCode: 7, Output }] };
    // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the other fields are not read
    return health.lastOutput({ Health } as Parameters<typeof health.lastOutput>[0]);
  };
  assert.equal(shown('\u001B[31mno\u001B[0m\r\n  table\u0007\n'), '"no table"');
  assert.equal(shown(`${'x'.repeat(4000)}end`), `"...${'x'.repeat(297)}end"`);
  assert.equal(shown('\n'), '"exit code 7"');
});

const NEW: Case = { ageS: 0, intervalS: 300, startTimeoutS: 300, listens: async () => true };

test('[DOC121] [DOC176] early checks begin when the container listens, and their failures do not count', async (t) => {
  const steps: string[] = [];
  const listens = async (): Promise<boolean> => steps.push('port') > 1;
  const { health, judge } = await open(t, { ...NEW, retries: 1, listens }, () =>
    steps.push('check') > 3 ? 0 : 1,
  );
  const ofSwarm = await open(t, { ...NEW, startTimeoutS: 0, seen: 'starting' });
  const onTrial = await open(t, { ...NEW, isTrial: true, seen: 'starting' });
  const frequent = await open(t, { ...NEW, intervalS: 2, seen: 'starting' });
  assert.equal(judge('starting'), 'starting');
  await health.changed();
  assert.deepEqual([judge('starting'), steps], ['healthy', ['port', 'port', 'check', 'check']]);
  assert.equal(judge('unhealthy'), 'healthy', 'a pause');
  for (const other of [ofSwarm, onTrial, frequent])
    assert.equal(other.judge('starting'), 'starting');
});

test("[DOC176] a trial lasts until Docker's own check passes, however long the task has listened", async (t) => {
  const pass = virtualTime(t);
  let checks = 0;
  const found = { ...NEW, intervalS: 30, seen: 'starting' };
  const onTrial = await open(t, { ...found, isTrial: true }, () => ((checks += 1), 0));
  await pass(29_000);
  // A check that has begun by now ends before that of a task that starts only now.
  const other = await open(t, found);
  while (other.judge('starting') === 'starting') await pass(50);
  assert.deepEqual([onTrial.judge('starting'), checks], ['starting', 0]);
  assert.equal(onTrial.judge('healthy'), 'healthy');
});

test('[DOC121] [DOC176] an interval above the start timeout delays no good task, and passes no bad one', async (t) => {
  const rare = { ...NEW, intervalS: 900, isTrial: true, seen: 'starting' };
  const worker = { ...rare, listens: async () => false };
  const failed = Promise.withResolvers<void>();
  let failures = 0;
  const bad = await open(t, rare, () => ((failures += 1) > 1 && failed.resolve(), 1));
  const young = await open(t, worker, () => 0);
  const good = [
    await open(t, rare, () => 0),
    await open(t, { ...worker, startTimeoutS: 0.5 }, () => 0),
  ];
  for (const { health, judge } of good)
    while (judge('starting') === 'starting') await health.changed();
  await failed.promise;
  assert.deepEqual([bad.judge('starting'), young.judge('starting')], ['starting', 'starting']);
});

test("[DOC121] only Docker's failures after an early success count", async (t) => {
  const statuses = [1, 3].map(async (failures) => {
    const { health, judge, Log } = await open(t, { ...NEW, failedS: [0, 0], streak: 2 + failures });
    while (judge('starting') === 'starting') await health.changed();
    for (let count = 0; count < failures; count += 1)
      Log.push({ Start: ago(0), End: ago(0), ExitCode: 1, Output: '' });
    return judge('unhealthy');
  });
  assert.deepEqual(await Promise.all(statuses), ['healthy', 'unhealthy']);
});
