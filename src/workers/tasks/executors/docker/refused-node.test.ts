/** A node is refused at each call of a task's start, and the engine carries that call out late. */
import assert from 'node:assert/strict';
import type { ServerResponse } from 'node:http';
import { test, type TestContext } from 'node:test';
import { MockEngine } from '../../../../../test/support/mock-engine.ts';
import { until } from '../../../../../test/support/until.ts';
import { dockerExecutor } from './executor.ts';
import { engineClient } from '../../../../shared/host/docker/client.ts';
import { Agenda } from '../../../../shared/kit/agenda.ts';
import type { FromTasks, TaskThreadData } from '../../../../shared/lanes/tasks.ts';
import { taskName, TASK_ID_LABEL } from '../../../../shared/model/names.ts';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import { TaskState, TaskStatus } from '../../../../shared/wire/gen/types.ts';
import { NO_NAMES } from '../../names.ts';
import { openExecutor } from '../../open-executor.ts';
import { TaskHost } from '../../task-host.ts';

const WAIT_MS = 20_000;
const NEVER = '0001-01-01T00:00:00Z';
const STARTED = '2020-01-01T00:00:00Z';
const TASK = Task.create({
  id: 't1',
  desiredState: TaskState.RUNNING,
  spec: { runtime: { case: 'container', value: { image: 'web' } } },
  logDriver: { name: 'local' },
});

type Container = { readonly StartedAt: string; readonly Running: boolean };
type Start = { readonly state: TaskState; readonly container?: Container };

/** Has room for one container. It neither answers call number `heldAt` nor carries it out before `release`. */
class Engine {
  readonly calls: string[] = [];
  container: Container | undefined;
  heldAt: number;
  release: (() => void) | undefined;
  #events: ServerResponse | undefined;

  constructor(container: Container | undefined, heldAt: number) {
    this.container = container;
    this.heldAt = heldAt;
  }

  handle(url: string, response: ServerResponse): void {
    const path = url.replace(/\?.*/, '');
    if (path.endsWith('/events')) return (this.#events = response).flushHeaders();
    const call = /\/(containers\/json|create|json|start|stop|kill)$/.exec(path)?.[1];
    if (call === undefined) return void response.end('{}');
    if (this.calls.push(call) === this.heldAt) {
      this.release = () => void this.#answer(call);
      return;
    }
    const [status, body] = this.#answer(call);
    response.writeHead(status).end(JSON.stringify(body));
  }

  #answer(call: string): readonly [status: number, body?: unknown] {
    if (call === 'containers/json') return [200, []];
    if (call === 'create') {
      this.container ??= { StartedAt: NEVER, Running: false };
      return [201, { Id: 'c1' }];
    }
    if (this.container === undefined) return [404, { message: 'No such container' }];
    if (call === 'json') {
      const State = { ...this.container, ExitCode: 0, Pid: 7, Error: '' };
      const Config = { Labels: { [TASK_ID_LABEL]: TASK.id } };
      return [
        200,
        { Id: 'c1', Config, State, Mounts: [], HostConfig: {}, NetworkSettings: { Networks: {} } },
      ];
    }
    const Running = call === 'start';
    if (Running === this.container.Running) return [call === 'kill' ? 409 : 304];
    this.container = { StartedAt: STARTED, Running };
    const Actor = { Attributes: { name: taskName(TASK) } };
    this.#events?.write(`${JSON.stringify({ Action: Running ? 'start' : 'die', Actor })}\n`);
    return [204];
  }
}

/** A controller thread that gets the stored task, and stores its statuses. */
function openThread(socketPath: string, disk: { task: Task }, isRemoved: boolean) {
  const wasRebooted = !isRemoved && disk.task.status.state >= TaskState.READY;
  const data: TaskThreadData = {
    nodeId: 'refused-test',
    hostname: 'h',
    labels: [],
    executor: { kind: 'docker', socketPath, pull: 'missing', isRemoved },
    rebootedTaskIds: wasRebooted ? [TASK.id] : [],
    threads: 1,
  };
  const clock = { agenda: new Agenda(), nowMs: () => 0 };
  const log = { info: () => undefined, warn: () => undefined };
  const executor = openExecutor(data, { clock, log, names: NO_NAMES, dockerExecutor });
  const send = (message: FromTasks): boolean => {
    for (const bytes of message.t === 'statuses' ? message.statuses : [])
      disk.task = { ...disk.task, status: TaskStatus.decode(bytes) };
    return true;
  };
  const host = new TaskHost({
    ...data,
    isRemoved,
    executor,
    clock,
    log,
    lane: { send, full: false, ready: () => Promise.resolve() },
    index: 0,
    askToResume: () => Promise.resolve({ resumes: true, configs: [] }),
  });
  const assign = (): void => host.handle([{ t: 'assign', tasks: [Task.encode(disk.task)] }]);
  /** Gives the controller the time for several calls to the engine. */
  const roundTrips = async (): Promise<void> => {
    for (let count = 0; count < 10; count += 1) await engineClient({ socketPath }).ping();
  };
  assign();
  return { host, assign, roundTrips };
}

/** Returns false if the start takes fewer calls. */
async function refuseAt(t: TestContext, start: Start, heldAt: number): Promise<boolean> {
  const engine = new Engine(start.container, heldAt);
  let isRefused = false;
  // A real thread ends at the refusal, and makes no further call.
  const oldServer = await MockEngine.start(({ url = '' }, response) => {
    if (!isRefused) engine.handle(url, response);
  });
  t.after(() => oldServer[Symbol.asyncDispose]());
  const server = await MockEngine.start(({ url = '' }, response) => engine.handle(url, response));
  t.after(() => server[Symbol.asyncDispose]());
  const disk = { task: Task.create({ ...TASK, status: { state: start.state } }) };
  const first = openThread(oldServer.socketPath, disk, false);
  const runs = (): boolean => engine.container?.Running === true;
  const hasStarted = (): boolean => runs() && engine.calls.at(-1) === 'json';
  await until('the start is held or over', WAIT_MS, () => !!engine.release || hasStarted());
  isRefused = true;
  await first.host.close();
  engine.heldAt = 0;
  const step = `call ${heldAt} of ${engine.calls.join()}`;
  const before = engine.calls.length;

  const stored = { ...disk };
  const second = openThread(server.socketPath, stored, true);
  t.after(() => second.host.close());
  // The agent starts after the threads, and only then shuts the tasks down.
  await second.roundTrips();
  stored.task = { ...stored.task, desiredState: TaskState.SHUTDOWN };
  second.assign();
  await until('the task has ended', WAIT_MS, () => stored.task.status.state >= TaskState.COMPLETE);
  await second.roundTrips();
  const starts = engine.calls.slice(before).filter((call) => ['create', 'start'].includes(call));
  assert.deepEqual(starts, [], `the start continues after a refusal at ${step}`);
  engine.release?.();
  await until(`nothing runs after a refusal at ${step}`, WAIT_MS, () => !runs());
  return engine.release !== undefined;
}

const CREATED = { StartedAt: NEVER, Running: false };
const STARTS: Readonly<Record<string, Start>> = {
  'a new task': { state: TaskState.ASSIGNED },
  'a task that was prepared before a reboot': { state: TaskState.READY, container: CREATED },
  'a task that a reboot has ended': {
    state: TaskState.RUNNING,
    container: { StartedAt: STARTED, Running: false },
  },
  'a task whose container a reboot has lost': { state: TaskState.RUNNING },
};

for (const [name, start] of Object.entries(STARTS)) {
  test(`[TSK60] [TSK61] ${name} does not run after a refusal at any step of its start`, async (t) => {
    let heldAt = 1;
    while (await refuseAt(t, start, heldAt)) heldAt += 1;
    assert.ok(heldAt > 2, 'the start has too few steps');
  });
}
