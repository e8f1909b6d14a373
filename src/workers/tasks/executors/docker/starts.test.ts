/** The calls of a start, and the cases in which what was assumed or remembered is wrong. */
import assert from 'node:assert/strict';
import type { ServerResponse } from 'node:http';
import { Readable } from 'node:stream';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { MockEngine } from '../../../../../test/support/mock-engine.ts';
import {
  RESTART_DEFAULT_LABEL,
  TRIED_ONCE,
} from '../../../../shared/model/services/default-restart.ts';
import { COMPOSE_DEFAULTS, DEFAULTS_LABEL } from '../../../../shared/model/compose-defaults.ts';
import { taskName, TASK_ID_LABEL } from '../../../../shared/model/names.ts';
import { RUN_LABEL } from '../../../../shared/model/services/runs.ts';
import { AccessStart } from '../../../../shared/wire/gen/access.ts';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import { RestartPolicyRestartCondition } from '../../../../shared/wire/gen/types.ts';
import { closeGate } from '../../../../shared/host/docker/pause-gate.ts';
import { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import { TemporaryError } from '../../../../shared/host/tasks/errors.ts';
import { dockerExecutor } from './executor.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';

const NEVER = '0001-01-01T00:00:00Z';
const STARTED = '2020-01-01T00:00:00Z';
const TASK = Task.create({
  id: 't1',
  spec: { runtime: { case: 'container', value: { image: 'db' } } },
  logDriver: { name: 'local' },
});

const go = (): Cancellation => new Cancellation();

type Container = {
  taskId: string;
  StartedAt: string;
  Running: boolean;
  ExitCode: number;
  Paused?: boolean;
  OOMKilled?: boolean;
};

const running = (taskId = 't1'): Container => ({
  taskId,
  StartedAt: STARTED,
  Running: true,
  ExitCode: 0,
});

/** An engine with room for one container, and a controller for a task that is new to the node. */
async function open(t: TestContext, { task = TASK, wasRebooted = false } = {}) {
  const state = {
    container: undefined as Container | undefined,
    hasImage: true,
    canPull: true,
    isDamaged: false,
    isStopping: false,
    engineStartedAt: '2019-01-01T00:00:00Z',
    events: undefined as ServerResponse | undefined,
    pastEvents: [] as object[],
  };
  const calls: string[] = [];
  const emit = (Action: string, exitCode?: string, signal?: string): void =>
    void state.events?.write(
      `${JSON.stringify({ Action, Actor: { Attributes: { name: taskName(TASK), exitCode, signal } } })}\n`,
    );
  const answerDamaged = (call: string, url: string): readonly [status: number, body: unknown] => {
    const listed = { Id: 'c1', State: 'exited', Labels: {}, Mounts: [] };
    if (call === 'containers/json') return [200, url.includes('all=true') ? [listed] : []];
    if (call !== 'containers/c1') return [500, { message: 'no such file or directory' }];
    state.isDamaged = false;
    return [204, undefined];
  };
  const answer = (call: string, url: string): readonly [status: number, body: unknown] => {
    const { container, hasImage, canPull } = state;
    if (state.isDamaged) return answerDamaged(call, url);
    if (call === 'containers/json') return [200, container?.Running === true ? [{}] : []];
    if (call === 'networks/bridge') return [200, { Created: state.engineStartedAt }];
    if (call === 'images/json') return [hasImage ? 200 : 404, {}];
    if (call === 'images/create') {
      state.hasImage = canPull;
      return [canPull ? 200 : 500, {}];
    }
    if (call === 'containers/create') {
      if (!hasImage) return [404, { message: 'No such image' }];
      if (container !== undefined) return [409, { message: 'name is in use' }];
      state.container = { taskId: 't1', StartedAt: NEVER, Running: false, ExitCode: 0 };
      return [201, { Id: 'c1' }];
    }
    if (container === undefined) return [404, { message: 'No such container' }];
    if (call === 'start') {
      state.container = running();
      emit('start');
      return [204, undefined];
    }
    const Config = { Tty: false, Labels: { [TASK_ID_LABEL]: container.taskId } };
    const network = {
      HostConfig: {},
      Mounts: [],
      NetworkSettings: { Networks: { n: { IPAddress: '10.0.0.2' } } },
    };
    return [200, { Id: 'c1', Config, State: { ...container, Pid: 7, Error: '' }, ...network }];
  };
  const queries: string[] = [];
  const engine = await MockEngine.start(({ url = '' }, response) => {
    if (state.isStopping && url.endsWith('/_ping')) return void response.destroy();
    const [, , kind = '', second, third] = url.replace(/\?.*/, '').split('/');
    if (kind === 'events' && url.includes('until='))
      return void response.end(state.pastEvents.map((each) => JSON.stringify(each)).join('\n'));
    if (kind === 'events') {
      state.events = response;
      return response.flushHeaders();
    }
    if (third === 'attach')
      return void response.socket?.end(
        'HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n',
      );
    const ofContainer = third === 'json' ? 'inspect' : third;
    const call = (kind === 'containers' ? ofContainer : undefined) ?? `${kind}/${third ?? second}`;
    calls.push(call);
    if (call === 'containers/create') queries.push(url.replace(/.*?\?/, ''));
    const [status, body] = answer(call, url);
    response.writeHead(status).end(JSON.stringify(body));
  });
  const seen: unknown[] = [];
  const executor = dockerExecutor(
    { nodeId: 'n1', hostname: '', rebootedTaskIds: new Set(wasRebooted ? [task.id] : []) },
    {
      socketPath: engine.socketPath,
      pull: 'missing',
      labels: {},
      filesBase: engine.directory,
      onRunning: (...args) => void seen.push(args),
    },
    { info: () => undefined, warn: () => undefined },
  );
  t.after(async () => {
    await executor.close();
    await engine[Symbol.asyncDispose]();
  });
  const controller = executor.controller(task, { secret: assert.fail, config: assert.fail });
  return { state, calls, queries, emit, seen, controller };
}

test("a container's settings stay out of the URL that creates it", async (t) => {
  const { queries, controller } = await open(t);
  await controller.prepare(go());
  assert.deepEqual(queries, [`name=${taskName(TASK)}`]);
});

test('[DOC70] a new container is created, started and inspected once', async (t) => {
  const { state, calls, emit, seen, controller } = await open(t);
  const status = () => Promise.all([controller.containerStatus(), controller.portStatus()]);
  await controller.prepare(go());
  assert.deepEqual(await status(), [{ containerId: 'c1', pid: 0, exitCode: 0 }, undefined]);
  await controller.start(go());
  assert.deepEqual(await status(), [{ containerId: 'c1', pid: 7, exitCode: 0 }, undefined]);
  assert.equal((await controller.address?.())?.host, '10.0.0.2');
  assert.deepEqual(calls, ['containers/create', 'start', 'inspect']);
  assert.deepEqual(seen, [['t1', { id: 'c1', pid: 7, hasTty: false }]]);
  const waited = controller.wait(go());
  state.container = { ...running(), Running: false, ExitCode: 3 };
  emit('die');
  await assert.rejects(waited, { name: 'ExitError', exitCode: 3 });
  assert.deepEqual(calls.slice(3), ['inspect']);
});

test('a container that is killed and removed at once fails its task with the exit code', async (t) => {
  const { state, emit, controller } = await open(t);
  await controller.prepare(go());
  await controller.start(go());
  const waited = controller.wait(go());
  state.container = undefined;
  emit('die', '137');
  await assert.rejects(waited, { name: 'ExitError', exitCode: 137 });
});

test('[DOC173] an exit between the start and the wait is noticed, also if its event is lost', async (t) => {
  for (const isLost of [false, true]) {
    const { state, emit, controller } = await open(t);
    await controller.prepare(go());
    await controller.start(go());
    state.container = { ...running(), Running: false, ExitCode: 3 };
    if (isLost) state.events?.destroy();
    else emit('die');
    await assert.rejects(controller.wait(go()), { name: 'ExitError', exitCode: 3 });
    assert.equal((await controller.containerStatus())?.exitCode, 3);
  }
});

test('[DOC3] an image is pulled when the engine refuses to create the container without it', async (t) => {
  const { state, calls, controller } = await open(t);
  state.hasImage = false;
  await controller.prepare(go());
  assert.deepEqual(calls, [
    'containers/create',
    'images/json',
    'images/create',
    'containers/create',
  ]);
});

test('[EXE7] a task whose preparation was not recorded adopts its container, even without its image', async (t) => {
  for (const hasImage of [true, false]) {
    const { state, calls, controller } = await open(t);
    Object.assign(state, { hasImage, canPull: false });
    state.container = { ...running(), Running: false, ExitCode: 3 };
    await controller.prepare(go());
    await controller.start(go());
    await assert.rejects(controller.wait(go()), { name: 'ExitError', exitCode: 3 });
    assert.ok(!calls.includes('start'));
  }
});

test("[DOC10] another container with the task's name is not adopted", async (t) => {
  const { state, controller } = await open(t);
  state.container = running('other');
  await assert.rejects(controller.prepare(go()), /name is in use/);
});

test('[DOC173] a container that is removed before its start fails the task, also before the event arrives', async (t) => {
  const { state, controller } = await open(t);
  await controller.prepare(go());
  state.container = undefined;
  await assert.rejects(controller.start(go()), /dockerexec: container destroyed/);
});

const exited = (ExitCode: number): Container => ({ ...running(), Running: false, ExitCode });

test('[DOC80] [DOC175] a container that a reboot has ended or lost can start again, and its next exit is its own', async (t) => {
  for (const container of [exited(255), exited(0), { ...exited(0), StartedAt: NEVER }, undefined]) {
    const { state, calls, emit, controller } = await open(t, { wasRebooted: true });
    state.container = container;
    await assert.rejects(controller.wait(go()), { message: CAUSE_WORDS.hostRestart });
    await controller.resume?.(go());
    assert.deepEqual(state.container, running());
    assert.equal(calls.includes('containers/create'), container === undefined);
    state.container = exited(255);
    emit('die');
    await assert.rejects(controller.wait(go()), { message: 'task: non-zero exit (255)' });
  }
});

test('[DOC80] a reboot is not taken for an out-of-memory kill that the container has survived', async (t) => {
  const { state, controller } = await open(t, { wasRebooted: true });
  state.container = { ...exited(255), OOMKilled: true };
  await assert.rejects(controller.wait(go()), { message: CAUSE_WORDS.hostRestart });
  state.container = { ...exited(137), OOMKilled: true };
  await assert.rejects(controller.wait(go()), { message: /\(137\): out of memory$/ });
});

test('[DOC174] a job that exited with code 0 while its host shut down is not complete', async (t) => {
  const task = { ...TASK, jobIteration: { index: 1 } };
  const { state, controller } = await open(t, { task, wasRebooted: true });
  state.container = { ...exited(0), StartedAt: NEVER };
  await assert.rejects(controller.wait(go()), { message: CAUSE_WORDS.hostRestart });
  state.container = exited(0);
  await assert.rejects(controller.wait(go()), { message: CAUSE_WORDS.hostRestart });
});

test('[DOC80] a restart of the engine is named, also if no worker saw it', async (t) => {
  const watched = await open(t);
  await watched.controller.prepare(go());
  await watched.controller.start(go());
  watched.state.container = exited(0);
  watched.state.events?.destroy();
  await assert.rejects(watched.controller.wait(go()), { message: CAUSE_WORDS.engineRestart });
  const { state, controller } = await open(t);
  state.container = exited(137);
  await assert.rejects(controller.wait(go()), { message: 'task: non-zero exit (137)' });
  state.engineStartedAt = '2021-01-01T00:00:00Z';
  await assert.rejects(controller.wait(go()), { message: CAUSE_WORDS.engineRestart });
});

test('[DOC174] a job that exits with 0 on the stop signal of a stopping engine is not complete', async (t) => {
  for (const signal of ['15', '1', undefined]) {
    const task = { ...TASK, jobIteration: { index: 1 } };
    const { state, emit, controller } = await open(t, { task });
    await controller.prepare(go());
    await controller.start(go());
    if (signal !== undefined) emit('kill', undefined, signal);
    state.container = exited(0);
    state.events?.end();
    const waited = controller.wait(go());
    await (signal === '15'
      ? assert.rejects(waited, { message: CAUSE_WORDS.engineRestart })
      : waited);
  }
});

test('[DOC174] a stopped job is not complete while its engine responds only on old connections', async (t) => {
  const task = { ...TASK, jobIteration: { index: 1 } };
  const { state, emit, controller } = await open(t, { task });
  await controller.prepare(go());
  await controller.start(go());
  state.isStopping = true;
  state.container = exited(0);
  emit('kill', undefined, '15');
  emit('die');
  await assert.rejects(controller.wait(go()), TemporaryError);
});

test('[MNG11] without "restart", exit code 0 is final only if the program has ended by itself', async (t) => {
  const task = Task.create({
    ...TASK,
    spec: { ...TASK.spec, restart: { condition: RestartPolicyRestartCondition.ON_FAILURE } },
    serviceAnnotations: { labels: { [DEFAULTS_LABEL]: COMPOSE_DEFAULTS } },
  });
  const [die, reload, stop] = [['die'], ['kill', '1'], ['kill', '15']].map(([Action, signal]) => ({
    Action,
    Actor: { Attributes: { signal } },
  }));
  for (const [isWatched, events, error] of [
    [true, [], undefined],
    [true, [reload, die], undefined],
    [true, [stop, die], /stopped from outside/],
    [false, [die], undefined],
    [false, [stop, die], /stopped from outside/],
    [false, [], /may have been stopped/],
  ] as const) {
    const { state, emit, controller } = await open(t, { task });
    if (isWatched) {
      await controller.prepare(go());
      await controller.start(go());
    }
    state.container = exited(0);
    state.pastEvents = events.flatMap((each) => each ?? []);
    emit('die');
    const waited = controller.wait(go());
    await (error === undefined ? waited : assert.rejects(waited, error));
  }
});

test('[MNG200] an error after a stop signal is no failure of a task that is tried once', async (t) => {
  for (const [label, isWatched, signals, error] of [
    [TRIED_ONCE, true, [], /non-zero exit/],
    [TRIED_ONCE, false, [], /non-zero exit/],
    [TRIED_ONCE, true, ['9'], /non-zero exit/],
    [TRIED_ONCE, true, ['15', '9'], /stopped from outside/],
    ['true', true, ['15', '9'], /non-zero exit/],
  ] as const) {
    const task = Task.create({
      ...TASK,
      spec: { ...TASK.spec, restart: { condition: RestartPolicyRestartCondition.ON_FAILURE } },
      serviceAnnotations: {
        labels: { [DEFAULTS_LABEL]: COMPOSE_DEFAULTS, [RESTART_DEFAULT_LABEL]: label },
      },
    });
    const { state, emit, controller } = await open(t, { task });
    if (isWatched) {
      await controller.prepare(go());
      await controller.start(go());
    }
    state.container = exited(137);
    state.pastEvents = signals.map((signal) => ({
      Action: 'kill',
      Actor: { Attributes: { signal } },
    }));
    emit('die');
    await assert.rejects(controller.wait(go()), error);
  }
});

test("[DOC81] a long pause is the task's error until the container runs again", async (t) => {
  const { state, emit, controller } = await open(t);
  await controller.prepare(go());
  await controller.start(go());
  t.mock.timers.enable({ apis: ['setTimeout'] });
  using _ = setInterval(() => t.mock.timers.tick(15_000), 10);
  const errorOf = () =>
    controller.wait(go()).then(
      () => 'ended',
      (error: unknown) => (error instanceof TemporaryError ? error.message : 'fatal'),
    );
  state.container = { ...running(), Paused: true };
  emit('pause');
  assert.match(await errorOf(), /^the container is paused/);
  assert.match(await errorOf(), /^the container is paused/);
  state.container = running();
  assert.equal(await errorOf(), '');
});

test("[DOC81] a capture's pause is no error, unless the container stays paused after it", async (t) => {
  const { state, calls, emit, controller } = await open(t);
  await controller.prepare(go());
  await controller.start(go());
  const gate = await closeGate(['c1'], t.signal);
  state.container = { ...running(), Paused: true };
  const errors: unknown[] = [];
  const waited = controller.wait(go()).catch((error: unknown) => errors.push(error));
  t.mock.timers.enable({ apis: ['setTimeout'] });
  using _ = setInterval(() => t.mock.timers.tick(15_000), 10);
  emit('pause');
  calls.length = 0;
  while (calls.length < 3 && errors.length === 0) await setImmediate();
  assert.deepEqual(errors, []);
  gate[Symbol.dispose]();
  await waited;
  assert.match(String(errors[0]), /the container is paused/);
});

test("[DOC81] a stop waits for the end of a capture's pause", async (t) => {
  const { state, calls, controller } = await open(t);
  await controller.prepare(go());
  await controller.start(go());
  const gate = await closeGate(['c1'], t.signal);
  state.container = { ...running(), Paused: true };
  const stopped = controller.shutdown(go());
  for (let round = 0; round < 10; round += 1) await controller.containerStatus?.();
  const wasStopped = calls.includes('stop');
  gate[Symbol.dispose]();
  state.container = { ...running(), Running: false };
  await stopped;
  assert.deepEqual([wasStopped, calls.includes('stop')], [false, true]);
});

test('[RUN3] a run whose output a restart of the engine has cut off does not succeed', async (t) => {
  for (const hasRestarted of [false, true]) {
    const task = Task.create({
      ...TASK,
      jobIteration: { index: 1 },
      serviceAnnotations: { labels: { [RUN_LABEL]: 'db' } },
    });
    const { state, emit, controller } = await open(t, { task });
    await controller.prepare(go());
    const output = Array.fromAsync(
      controller.access({
        kind: 'Attach',
        start: AccessStart.create(),
        input: Readable.from([]),
        signal: t.signal,
      }),
    );
    await controller.start(go());
    state.container = exited(0);
    if (hasRestarted) state.events?.destroy();
    else emit('die');
    const waited = controller.wait(go());
    if (hasRestarted)
      await assert.rejects(output, /exited with code 0, but Docker Engine restarted/);
    else assert.deepEqual(await output, [{ exited: true, exitCode: 0 }]);
    await waited;
  }
});

test('[DOC175] a container that a power cut has damaged can be replaced, or stopped and removed', async (t) => {
  const resumed = await open(t, { wasRebooted: true });
  resumed.state.isDamaged = true;
  await assert.rejects(resumed.controller.wait(go()), { message: CAUSE_WORDS.hostRestart });
  await resumed.controller.resume?.(go());
  assert.deepEqual(resumed.state.container, running());
  const { state, calls, controller } = await open(t, { wasRebooted: true });
  state.isDamaged = true;
  await controller.shutdown(go());
  await controller.remove();
  assert.equal(calls.at(-1), 'containers/c1');
});

test('an exit after an out-of-memory kill that the container has survived is an ordinary one', async (t) => {
  const { state, controller } = await open(t);
  state.container = { ...exited(3), OOMKilled: true };
  await assert.rejects(controller.wait(go()), { message: 'task: non-zero exit (3)' });
});
