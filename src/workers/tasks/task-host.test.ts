import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import {
  LOG_BATCH_BYTES,
  LOG_CREDIT_BYTES,
  threadOf,
  type FromTasks,
  type ResumeDecision,
  type ToTasks,
} from '../../shared/lanes/tasks.ts';
import {
  LogSubscriptionOptions,
  PublishLogsMessage,
  SubscriptionMessage,
} from '../../shared/wire/gen/logbroker.ts';
import { Config, Secret, Task } from '../../shared/wire/gen/objects.ts';
import { NodeDescription, TaskState, TaskStatus } from '../../shared/wire/gen/types.ts';
import type { Init } from '../../shared/wire/runtime.ts';
import { Agenda } from '../../shared/kit/agenda.ts';
import { TaskHost } from './task-host.ts';
import {
  CancelledError,
  FatalError,
  TemporaryError,
  InterruptedError,
} from '../../shared/host/tasks/errors.ts';
import type { LogOptions, LogRecord } from '../../shared/host/tasks/output.ts';
import type { Controller, Executor } from './executors/executor.ts';
import { simulatedExecutor } from './executors/simulated/executor.ts';
import { logOptions } from './logs.ts';
import { NO_PORT_OPTIONS } from '../../shared/model/networks/port-options.ts';
import { CAUSE_WORDS } from '../../shared/model/tasks/task-cause.ts';

const S = TaskState;

/** A lane that only keeps what is sent, and can be full. */
class FakeLane {
  readonly sent: FromTasks[] = [];
  full = false;
  #ready = Promise.withResolvers<void>();

  readonly send = (message: FromTasks): boolean => {
    this.sent.push(structuredClone(message));
    return true;
  };

  async ready(): Promise<void> {
    if (this.full) await this.#ready.promise;
  }

  open(): void {
    this.full = false;
    this.#ready.resolve();
    this.#ready = Promise.withResolvers();
  }

  take<T extends FromTasks['t']>(t: T): Extract<FromTasks, { t: T }>[] {
    return this.sent.filter((message): message is Extract<FromTasks, { t: T }> => message.t === t);
  }

  /** Every status sent, as `id state`. */
  get statuses(): string[] {
    return this.take('statuses').flatMap(({ ids, statuses }) =>
      ids.map((id, at) => `${id} ${TaskStatus.decode(statuses[at] ?? new Uint8Array()).state}`),
    );
  }
}

type Parts = {
  readonly executor?: Partial<Executor>;
  readonly controller?: Partial<Controller>;
  readonly askToResume?: () => Promise<ResumeDecision>;
  readonly index?: number;
  readonly threads?: number;
};

const turn = async (): Promise<void> => {
  for (let at = 0; at < 5; at += 1) await new Promise(setImmediate);
};

/** An engine over simulated tasks, parts of which a test replaces. */
function engineWith(parts: Parts = {}) {
  const lane = new FakeLane();
  const agenda = new Agenda();
  let nowMs = 1_000_000;
  const clock = { agenda, nowMs: () => nowMs };
  const warnings: string[] = [];
  const simulated = simulatedExecutor({ nodeId: 'n1', hostname: 'h' }, clock, {});
  const executor: Executor = {
    ...simulated,
    controller: (task, dependencies) =>
      Object.assign(simulated.controller(task, dependencies), parts.controller),
    ...parts.executor,
  };
  const log = {
    info: () => undefined,
    warn: (_: unknown, text: string) => void warnings.push(text),
  };
  const { index = 0, threads = 1, askToResume = assert.fail } = parts;
  const engine = new TaskHost({
    nodeId: 'n1',
    executor,
    clock,
    log,
    lane,
    index,
    threads,
    askToResume,
  });
  return {
    engine,
    executor,
    lane,
    warnings,
    handle: async (...messages: ToTasks[]) => {
      engine.handle(messages);
      await turn();
    },
    advance: async (byMs: number) => {
      nowMs += byMs;
      agenda.runDue(nowMs);
      await turn();
    },
  };
}

const taskOf = (id: string, init: Init<Task> = {}): Task =>
  Task.create({
    id,
    serviceId: 'service1',
    desiredState: S.RUNNING,
    status: { state: S.ASSIGNED },
    spec: { runtime: { case: 'container', value: { image: 'x' } } },
    ...init,
  });

const assign = (...tasks: Task[]): ToTasks => ({
  t: 'assign',
  tasks: tasks.map((task) => Task.encode(task)),
});

test('[ENG1] statuses go out in batches, only the newest of each task', async () => {
  const { lane, handle } = engineWith();
  await handle(assign(...Array.from({ length: 300 }, (_, at) => taskOf(`t${at}`))));
  const running = lane.statuses.filter((line) => line.endsWith(' 512'));
  assert.equal(new Set(running).size, 300);
  assert.ok(lane.take('statuses').length < 10, `${lane.take('statuses').length} messages`);
});

test("[VIP15] a launched task with Compose's defaults reports its ports while it is starting", async () => {
  const port = { target: 80, protocol: 0, port: 80, published: 80, options: NO_PORT_OPTIONS };
  const direct = { ...port, host: '10.0.0.5' };
  const ports = [direct, { ...port, host: '127.0.0.1' }];
  const started = Promise.withResolvers<void>();
  const { engine, lane, handle } = engineWith({
    controller: { start: () => started.promise, localPorts: async () => ports },
  });
  const serviceAnnotations = { labels: { 'com.skein.defaults': 'compose' } };
  await handle(assign(taskOf('compose', { serviceAnnotations }), taskOf('swarm')));
  const opened = () => lane.take('open').flatMap(({ tasks }) => tasks);
  for (const id of ['compose', 'swarm']) engine.launched(id);
  await turn();
  const ids = { taskId: 'compose', serviceId: 'service1' };
  assert.deepEqual(opened(), [{ ...ids, ports: [], startingPorts: [direct] }]);
  started.resolve();
  await turn();
  engine.launched('compose');
  await turn();
  const last = opened().findLast(({ taskId }) => taskId === 'compose');
  assert.deepEqual(last, { ...ids, ports, address: undefined });
});

test('[PRV28] a full disk kills only previews, and holds them until there is room', async () => {
  const killed: string[] = [];
  const exits = Promise.withResolvers<void>();
  const { lane, executor, handle, advance } = engineWith();
  const controllerOf = executor.controller;
  Object.assign(executor, {
    controller: (...[task, dependencies]: Parameters<Executor['controller']>) =>
      Object.assign(controllerOf(task, dependencies), {
        terminate: async () => void killed.push(task.id),
        ...(task.id === 'preview' && {
          wait: (cancellation) =>
            new Promise((_, reject) => {
              cancellation.onCancel(() => reject(new CancelledError()));
              void exits.promise.then(() => reject(new FatalError('killed')));
            }),
        }),
      } satisfies Partial<Controller>),
  });
  const annotations = { labels: { 'com.skein.preview': 'true' } };
  const setFull = (id: number, request: boolean) =>
    handle({ t: 'call', id, op: 'start', method: 'diskFull', request });
  const states = () =>
    Object.fromEntries(
      lane.take('statuses').flatMap(({ ids, statuses }) =>
        ids.map((id, at) => {
          const { state, err } = TaskStatus.decode(statuses[at] ?? assert.fail());
          return [id, [state, err.split(';')[0]]];
        }),
      ),
    );
  await handle(assign(taskOf('preview', { annotations }), taskOf('other')));
  await setFull(1, true);
  assert.deepEqual(killed, ['preview']);
  exits.resolve();
  await handle(assign(taskOf('next', { annotations }), taskOf('removed', { annotations })));
  await handle(assign(taskOf('removed', { annotations, desiredState: S.SHUTDOWN })));
  for (const ms of [1000, 60_000]) await advance(ms);
  assert.deepEqual(states(), {
    preview: [S.RUNNING, CAUSE_WORDS.diskFull],
    next: [S.PREPARING, CAUSE_WORDS.diskFull],
    removed: [S.SHUTDOWN, ''],
    other: [S.RUNNING, ''],
  });
  await setFull(2, false);
  assert.deepEqual(killed, ['preview']);
  await advance(1000);
  assert.partialDeepStrictEqual(states(), { preview: [S.FAILED, 'killed'], next: [S.RUNNING, ''] });
});

test('[ENG1] a full lane holds statuses back, one for each task, and removals after them', async () => {
  const { lane, handle } = engineWith();
  lane.full = true;
  await handle(assign(taskOf('t1'), taskOf('t2')));
  await handle(assign(taskOf('t1', { desiredState: S.SHUTDOWN })));
  await handle({ t: 'remove', ids: ['t2'] });
  assert.deepEqual(lane.sent, []);
  lane.open();
  await turn();
  assert.deepEqual(lane.statuses, ['t1 640']);
  assert.deepEqual(lane.take('removed'), [{ t: 'removed', ids: ['t2'] }]);
});

test('[ENG2] an assignment does not touch the status of a task that is known', async () => {
  const { lane, handle } = engineWith();
  await handle(assign(taskOf('t1', { desiredState: S.READY })));
  assert.deepEqual(lane.statuses.at(-1), 't1 384');
  await handle(assign(taskOf('t1', { status: { state: S.ASSIGNED } })));
  assert.deepEqual(lane.statuses.at(-1), 't1 512');
  const count = lane.statuses.length;
  await handle(assign(taskOf('t1', { status: { state: S.PENDING } })));
  assert.equal(lane.statuses.length, count);
});

test('[TSK14] an assigned task resumes from its stored status', async () => {
  const { lane, handle } = engineWith();
  await handle(assign(taskOf('t1', { status: { state: S.STARTING } })));
  assert.deepEqual(lane.statuses, ['t1 512']);
});

test('[TSK7] a temporary error is told, and the operation tried again after a second', async () => {
  let tries = 0;
  const { lane, handle, advance } = engineWith({
    controller: {
      prepare: () =>
        (tries += 1) < 3 ? Promise.reject(new TemporaryError('busy')) : Promise.resolve(),
    },
  });
  await handle(assign(taskOf('t1')));
  assert.equal(tries, 1);
  await advance(999);
  assert.equal(tries, 1);
  await advance(1);
  assert.equal(tries, 2);
  await advance(1_000);
  assert.deepEqual(lane.statuses.at(-1), 't1 512');
});

test('[TSK16] a task without a controller is rejected, and may be assigned again', async () => {
  const simulated = engineWith();
  let broken = true;
  const { lane, handle, engine } = engineWith({
    executor: {
      controller: (task, dependencies) => {
        if (broken) throw new FatalError('no such thing');
        return simulated.executor.controller(task, dependencies);
      },
    },
  });
  await handle(assign(taskOf('t1')));
  const [message] = lane.take('statuses');
  const status = TaskStatus.decode(message?.statuses[0] ?? new Uint8Array());
  assert.deepEqual(
    [status.state, status.message, status.err],
    [S.REJECTED, 'resolving controller failed', 'no such thing'],
  );
  assert.equal(engine.size, 0);
  broken = false;
  await handle(assign(taskOf('t1')));
  assert.deepEqual([engine.size, lane.statuses.at(-1)], [1, 't1 512']);
});

test('[ENG3] what is left of an unknown task is discarded when it is to go', async () => {
  const discarded: string[] = [];
  const { lane, handle } = engineWith({
    executor: { discard: (id) => Promise.resolve(void discarded.push(id)) },
  });
  await handle({ t: 'remove', ids: ['t9'] });
  assert.deepEqual(discarded, ['t9']);
  assert.deepEqual(lane.take('removed'), [{ t: 'removed', ids: ['t9'] }]);
});

test('[ENG3] an unknown task is not reported as removed while the runtime is unreachable', async () => {
  let isAway = true;
  const { lane, handle, advance, warnings } = engineWith({
    executor: {
      discard: () => (isAway ? Promise.reject(new TemporaryError('away')) : Promise.resolve()),
    },
  });
  await handle({ t: 'remove', ids: ['t9'] });
  await advance(1000);
  assert.deepEqual(lane.take('removed'), []);
  isAway = false;
  await advance(1000);
  assert.deepEqual(lane.take('removed'), [{ t: 'removed', ids: ['t9'] }]);
  assert.deepEqual(warnings, []);
});

test('[ENG4] leftovers of unknown tasks go, those of other threads and of known tasks stay', async () => {
  const ids = Array.from({ length: 20 }, (_, at) => `t${at}`);
  const mine = ids.filter((id) => threadOf(id, 2) === 1);
  const discarded: string[] = [];
  let fails = true;
  const { handle, advance, warnings } = engineWith({
    index: 1,
    threads: 2,
    executor: {
      leftovers: () => (fails ? Promise.reject(new Error('away')) : Promise.resolve(ids)),
      discard: (id) => Promise.resolve(void discarded.push(id)),
    },
  });
  const [known = ''] = mine;
  await handle(assign(taskOf(known)), { t: 'settle' });
  assert.equal(warnings.length, 1);
  fails = false;
  await advance(10_000);
  assert.deepEqual(discarded, mine.slice(1));
});

test('secrets and configs reach the tasks that may have them, until they are dropped', async () => {
  const seen: string[] = [];
  const { handle } = engineWith({
    executor: {
      controller: (_task, dependencies) => {
        for (const check of [
          () => dependencies.secret('s').id,
          () => dependencies.config('c').id,
        ]) {
          try {
            seen.push(check());
          } catch (error) {
            seen.push(String(error));
          }
        }
        throw new FatalError('seen');
      },
    },
  });
  const value = { secrets: [{ secretId: 's' }], configs: [{ configId: 'c' }] };
  const spec = { runtime: { case: 'container' as const, value } };
  await handle(
    { t: 'secrets', put: [Secret.encode(Secret.create({ id: 's' }))], drop: [] },
    { t: 'configs', put: [Config.encode(Config.create({ id: 'c' }))], drop: [] },
    assign(taskOf('t1', { spec })),
    { t: 'secrets', put: [], drop: ['s'] },
    assign(taskOf('t2', { spec })),
    { t: 'forgetDependencies' },
    { t: 'dependenciesComplete' },
    assign(taskOf('t3', { spec })),
  );
  const missing = ['DependencyError: secret s not found', 'DependencyError: config c not found'];
  assert.deepEqual(seen, ['s', 'c', missing[0], 'c', ...missing]);
});

test('the executor’s description is told, or why there is none', async () => {
  const { engine, lane, handle } = engineWith();
  await engine.open();
  const [first] = lane.take('described');
  assert.equal(NodeDescription.decode(first?.description ?? new Uint8Array()).hostname, 'h');
  const failing = engineWith({
    executor: { describe: () => Promise.reject(new Error('engine away')) },
  });
  await failing.handle({ t: 'describe' });
  assert.equal(failing.lane.take('described')[0]?.error, 'engine away');
  await handle({ t: 'describe' });
  assert.equal(lane.take('described').length, 2);
});

/** Logs of tasks by id: fixed lines, then, when followed, until the signal. */
const lines = (texts: readonly string[]): Pick<Controller, 'logs'> => ({
  async *logs(options: LogOptions, signal: AbortSignal): AsyncGenerator<LogRecord> {
    for (const text of texts) {
      yield { stream: 'stdout', timestamp: { seconds: 1, nanos: 0 }, data: Buffer.from(text) };
    }
    if (!options.follow) return;
    await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }));
  },
});

const subscribe = (
  subscription: number,
  selector: Init<SubscriptionMessage>['selector'],
  follow = false,
): ToTasks => {
  const message = SubscriptionMessage.create({ id: 'sub', selector, options: { follow } });
  return { t: 'logs', subscription, message: SubscriptionMessage.encode(message) };
};

const reported = (lane: FakeLane, subscription: number): string[] =>
  lane
    .take('logBatch')
    .filter((message) => message.subscription === subscription)
    .flatMap((message) => PublishLogsMessage.decode(message.batch).messages)
    .map(({ context, data }) => `${context.taskId} ${Buffer.from(data).toString().trimEnd()}`);

test('[LGS1] logs are selected by task, service or node', async () => {
  const { lane, handle } = engineWith({ controller: lines(['hello']) });
  await handle(assign(taskOf('t1'), taskOf('t2', { serviceId: 'service2' })));
  await handle(subscribe(1, { taskIds: ['t1'] }), subscribe(2, { serviceIds: ['service2'] }));
  await handle(subscribe(3, { nodeIds: ['n1'] }), subscribe(4, { nodeIds: ['n2'] }));
  assert.deepEqual(reported(lane, 1), ['t1 hello']);
  assert.deepEqual(reported(lane, 2), ['t2 hello']);
  assert.deepEqual(reported(lane, 3), ['t1 hello', 't2 hello']);
  assert.deepEqual(reported(lane, 4), []);
  assert.equal(lane.take('logsEnd').length, 4);
});

test('[LGS2] with follow, tasks that come later are read too, until it is closed', async () => {
  const { lane, handle } = engineWith({ controller: lines(['hello']) });
  await handle(assign(taskOf('t1')), subscribe(1, { serviceIds: ['service1'] }, true));
  await handle(assign(taskOf('t2')), assign(taskOf('t3', { serviceId: 'other' })));
  assert.deepEqual(reported(lane, 1), ['t1 hello', 't2 hello']);
  assert.deepEqual(lane.take('logsEnd'), []);
  await handle({ t: 'logsClose', subscription: 1 });
  assert.deepEqual(lane.take('logsEnd'), [{ t: 'logsEnd', subscription: 1, errors: [] }]);
});

const tailOf = (tail: number) => logOptions(LogSubscriptionOptions.create({ tail })).tail;

test('[LGS3] a tail of -(n+1) is the last n lines, and a positive tail is refused', () => {
  assert.deepEqual([0, -1, -4].map(tailOf), ['all', 0, 3]);
  assert.throws(() => tailOf(5), /tail relative to start of logs not supported/);
  const { stdout, stderr } = logOptions(LogSubscriptionOptions.create({ streams: [2] }));
  assert.deepEqual([stdout, stderr], [false, true]);
});

test('[LGS4] no more is sent than there is credit for', async () => {
  const line = 'x'.repeat(10_000);
  const many = Array.from({ length: 100 }, () => line);
  const { lane, handle } = engineWith({ controller: lines(many) });
  await handle(assign(taskOf('t1')));
  await handle(subscribe(1, { taskIds: ['t1'] }));
  const first = reported(lane, 1).length;
  assert.ok(first * 10_000 <= LOG_CREDIT_BYTES + 10_000 && first > 20, String(first));
  await handle({ t: 'logCredit', subscription: 1, bytes: 30_500 });
  assert.ok(reported(lane, 1).length > first && reported(lane, 1).length < first + 6);
  await handle({ t: 'logCredit', subscription: 1, bytes: 10_000_000 });
  assert.equal(reported(lane, 1).length, 100);
  assert.equal(lane.take('logsEnd').length, 1);
});

test('[LGS7] lines are sent in batches, and a log is not read far beyond the credit', async () => {
  let read = 0;
  const { lane, handle } = engineWith({
    controller: {
      async *logs(): AsyncGenerator<LogRecord> {
        const timestamp = { seconds: 1, nanos: 0 };
        for (; ; read += 1) yield { stream: 'stdout', timestamp, data: Buffer.alloc(100) };
      },
    },
  });
  await handle(assign(taskOf('t1'), taskOf('t2')));
  await handle(subscribe(1, { serviceIds: ['service1'] }));
  const sizes = lane.take('logBatch').map(({ batch }) => batch.length);
  assert.ok(sizes.length > 0);
  for (const size of sizes) assert.ok(size > LOG_BATCH_BYTES / 2 && size <= LOG_BATCH_BYTES);
  assert.ok(read * 100 < LOG_CREDIT_BYTES + 3 * LOG_BATCH_BYTES, `${read} lines were read`);
  await handle({ t: 'logsClose', subscription: 1 });
  assert.equal(lane.take('logsEnd').length, 1);
});

test('[LGS5] a reader that fails is named, the others go on', async () => {
  const { lane, handle } = engineWith({
    controller: {
      async *logs(): AsyncGenerator<LogRecord> {
        yield { stream: 'stderr', timestamp: { seconds: 1, nanos: 0 }, data: Buffer.from('a') };
        throw new Error('disk on fire');
      },
    },
  });
  await handle(assign(taskOf('t1'), taskOf('t2')));
  await handle(subscribe(1, { serviceIds: ['service1'] }));
  assert.deepEqual(reported(lane, 1), ['t1 a', 't2 a']);
  const errors = ['task t1: disk on fire', 'task t2: disk on fire'];
  assert.deepEqual(lane.take('logsEnd'), [{ t: 'logsEnd', subscription: 1, errors }]);
});

test('[ENG6] simulated tasks need no timer each, and little memory', async () => {
  const count = 20_000;
  setFlagsFromString('--expose-gc');
  const collect: unknown = runInNewContext('gc');
  assert(typeof collect === 'function');
  const { lane, engine } = engineWith();
  const batches: ToTasks[] = [];
  for (let at = 0; at < count; at += 1_000) {
    batches.push(
      assign(...Array.from({ length: 1_000 }, (_, index) => taskOf(`task${at + index}`))),
    );
  }
  collect();
  const heapBefore = process.memoryUsage().heapUsed;
  const running = new Set<string>();
  for (const batch of batches) {
    engine.handle([batch]);
    await turn();
    for (const line of lane.statuses) if (line.endsWith(' 512')) running.add(line);
    lane.sent.length = 0;
  }
  assert.equal(running.size, count);
  running.clear();
  collect();
  const perTask = (process.memoryUsage().heapUsed - heapBefore) / count;
  assert.equal(engine.size, count);
  assert.ok(perTask < 2_048, `${perTask} bytes a task`);
  const timers = process.getActiveResourcesInfo().filter((name) => name === 'Timeout');
  assert.ok(timers.length < 10, `${timers.length} timers`);
});

/** A running task that has ended with its host, and whose node has yet to decide. */
async function rebooted(failure?: Error) {
  const decision = Promise.withResolvers<ResumeDecision>();
  const calls: string[] = [];
  const parts = engineWith({
    askToResume: () => decision.promise,
    controller: {
      wait: async () => {
        if (calls.push('wait') === 1) throw new InterruptedError('hostRestart');
        await new Promise(() => undefined);
      },
      resume: async () => {
        calls.push('resume');
        if (failure !== undefined) throw failure;
      },
      shutdown: () => Promise.resolve(),
    },
  });
  await parts.handle(assign(taskOf('t1', { status: { state: S.RUNNING } })));
  assert.deepEqual(parts.lane.statuses, []);
  /** Returns the reported ends. */
  const decide = async (resumes: boolean) => {
    decision.resolve(resumes ? { resumes, configs: [] } : { resumes });
    await turn();
    await parts.advance(1000);
    const all = parts.lane.take('statuses').flatMap(({ statuses }) => statuses);
    return all
      .map((bytes) => TaskStatus.decode(bytes))
      .filter(({ state }) => state !== S.RUNNING)
      .map(({ state, err }) => [state, err]);
  };
  return { ...parts, calls, decide };
}

test('[TSK30] a task that starts again after a reboot stays RUNNING, and any other fails with the cause', async () => {
  const resumed = await rebooted();
  assert.deepEqual(await resumed.decide(true), []);
  assert.deepEqual(resumed.calls, ['wait', 'resume', 'wait']);
  const refused = await rebooted();
  assert.deepEqual(await refused.decide(false), [[S.FAILED, CAUSE_WORDS.hostRestart]]);
  const broken = await rebooted(new FatalError('no device'));
  assert.deepEqual(await broken.decide(true), [
    [S.FAILED, `${CAUSE_WORDS.hostRestart}; cannot start it again: no device`],
  ]);
});

test('[TSK30] a task that is shut down before the decision does not start again', async () => {
  const { handle, decide, calls } = await rebooted();
  await handle(assign(taskOf('t1', { desiredState: S.SHUTDOWN })));
  assert.deepEqual(await decide(true), [[S.SHUTDOWN, '']]);
  assert.deepEqual(calls, ['wait']);
});
