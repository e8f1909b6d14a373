import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { until } from '../../../../test/support/until.ts';
import { PublishLogsMessage, SubscriptionMessage } from '../../../shared/wire/gen/logbroker.ts';
import { Secret, Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState, type TaskStatus } from '../../../shared/wire/gen/types.ts';
import { threadOf, type ExecutorChoice } from '../../../shared/lanes/tasks.ts';
import { silentLog } from '../../log.ts';
import { TaskThreads, type StoredTask } from './tasks.ts';

/** A worker's task database, in memory, with what the owner of its threads does. */
class Owner {
  readonly tasks = new Map<string, Task>();
  readonly secrets: Secret[] = [];
  readonly removed = new Set<string>();
  readonly history = new Map<string, number[]>();
  readonly threads: TaskThreads;
  #changed = Promise.withResolvers<void>();

  constructor(executor: ExecutorChoice, threads: number) {
    this.threads = new TaskThreads({
      nodeId: 'node1',
      hostname: 'host1',
      labels: { zone: 'a' },
      executor,
      threads,
      log: silentLog,
      source: {
        tasks: () => [...this.tasks.keys()].map((id) => this.#stored(id)),
        secrets: () => this.secrets,
        configs: () => [],
      },
      onStatuses: (updates) => {
        for (const { taskId, status } of updates) this.#status(taskId, status);
        this.#change();
      },
      onRemoved: (ids) => {
        for (const id of ids) this.removed.add(id);
        this.#change();
      },
    });
  }

  async assign(tasks: readonly Task[]): Promise<void> {
    for (const task of tasks) {
      const status = this.tasks.get(task.id)?.status ?? task.status;
      this.tasks.set(task.id, { ...task, status });
    }
    await this.threads.assign(tasks.map((task) => this.#stored(task.id)));
  }

  remove(ids: readonly string[]): void {
    for (const id of ids) this.tasks.delete(id);
    this.threads.remove(ids);
  }

  /** Resolves when it holds; there is no time limit but the test's. */
  async until(holds: () => boolean): Promise<void> {
    while (!holds()) await this.#changed.promise;
  }

  #stored(id: string): StoredTask {
    return { id, bytes: Task.encode(this.tasks.get(id) ?? Task.create()) };
  }

  #status(id: string, status: TaskStatus): void {
    const task = this.tasks.get(id);
    if (task === undefined) return;
    this.tasks.set(id, { ...task, status });
    this.history.set(id, [...(this.history.get(id) ?? []), status.state]);
  }

  #change(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }
}

const tasksOf = (count: number, desiredState: TaskState): Task[] =>
  Array.from({ length: count }, (_, index) =>
    Task.create({
      id: `task${index}`,
      serviceId: 'service1',
      desiredState,
      status: { state: TaskState.ASSIGNED },
      spec: { runtime: { case: 'container', value: { image: 'x' } } },
    }),
  );

const simulated = (plan: Record<string, readonly [number, number]>): ExecutorChoice => ({
  kind: 'simulated',
  seed: 1,
  plan,
});

test(
  'tasks come up, go down and are removed, on several threads',
  { timeout: 120_000 },
  async () => {
    const owner = new Owner(simulated({ prepareMs: [0, 20], stopMs: [0, 20] }), 2);
    await using threads = owner.threads;
    await threads.start();
    const { engine, hostname } = await threads.describe();
    assert.equal(hostname, 'host1');
    assert.deepEqual(engine?.labels, {
      zone: 'a',
      'com.skein.host-access': 'true',
      'com.skein.sent-archives': 'true',
      'com.skein.joins': 'true',
    });
    const count = 200;
    const ids = tasksOf(count, TaskState.RUNNING).map((task) => task.id);
    assert.equal(new Set(ids.map((id) => threadOf(id, 2))).size, 2, 'both threads have tasks');
    const all = (state: TaskState) => () =>
      [...owner.tasks.values()].every((task) => task.status.state === state);
    await owner.assign(tasksOf(count, TaskState.RUNNING));
    await owner.until(all(TaskState.RUNNING));
    await owner.assign(tasksOf(count, TaskState.SHUTDOWN));
    await owner.until(all(TaskState.SHUTDOWN));
    owner.remove(ids);
    await owner.until(() => owner.removed.size === count);
    for (const states of owner.history.values()) {
      assert.deepEqual(
        states,
        states.toSorted((a, b) => a - b),
        'states never go back',
      );
    }
  },
);

test('[ENG5] a thread that dies under load loses nothing', { timeout: 120_000 }, async () => {
  const owner = new Owner(simulated({ prepareMs: [0, 300], startMs: [0, 300] }), 2);
  await using threads = owner.threads;
  await threads.start();
  const count = 500;
  await owner.assign(tasksOf(count, TaskState.RUNNING));
  const states = (): number[] => [...owner.tasks.values()].map((task) => task.status.state);
  await owner.until(() => states().some((state) => state === TaskState.STARTING));
  await Promise.all([threads.kill(0), threads.kill(1)]);
  await owner.until(() => states().filter((state) => state === TaskState.RUNNING).length > 50);
  owner.remove(['task0', 'task1', 'task2', 'task3']);
  await threads.kill(0);
  await owner.until(() => owner.removed.size === 4);
  await owner.until(() => states().every((state) => state === TaskState.RUNNING));
  assert.equal(owner.tasks.size, count - 4);
});

const shellTask = (id: string, script: string): Task =>
  Task.create({
    id,
    serviceId: 'service1',
    desiredState: TaskState.RUNNING,
    status: { state: TaskState.ASSIGNED },
    spec: { runtime: { case: 'container', value: { command: ['sh', '-c', script] } } },
  });

test('[ENG5] processes run on when their thread dies', { timeout: 120_000 }, async () => {
  const stateDir = mkdtempSync(join(tmpdir(), 'skein-tasks-'));
  const owner = new Owner({ kind: 'process', stateDir }, 1);
  await using threads = owner.threads;
  await threads.start();
  const stateOf = (id: string): number => owner.tasks.get(id)?.status.state ?? 0;
  const containerOf = (id: string) => owner.tasks.get(id)?.status.runtimeStatus?.value;
  const lives = 'echo started; trap "exit 0" TERM; while :; do sleep 0.05; done';
  const ends = `echo started; while ! test -e ${stateDir}/go; do sleep 0.02; done; exit 5`;
  await owner.assign([shellTask('lives', lives), shellTask('ends', ends)]);
  const running = (id: string) => stateOf(id) === TaskState.RUNNING;
  await owner.until(() => running('lives') && running('ends'));
  const pids = [containerOf('lives')?.pid, containerOf('ends')?.pid];
  const message = SubscriptionMessage.create({ id: 's', selector: { serviceIds: ['service1'] } });
  const logLines = async () =>
    (await Array.fromAsync(threads.logs(message)))
      .flatMap((batch) => PublishLogsMessage.decode(batch).messages)
      .map(({ context, data }) => `${context.taskId} ${Buffer.from(data).toString().trim()}`);
  // A line that is being copied at the kill is copied again, and would look like a second start.
  await until('both lines are stored', 60_000, async () => (await logLines()).length >= 2);
  await threads.kill(0);
  writeFileSync(join(stateDir, 'go'), '');
  await owner.until(() => stateOf('ends') === TaskState.FAILED);
  assert.equal(owner.tasks.get('ends')?.status.err, 'task: non-zero exit (5)');
  assert.deepEqual([containerOf('lives')?.pid, containerOf('ends')?.pid], pids);
  const lines = await logLines();
  assert.deepEqual(lines.toSorted(), ['ends started', 'lives started'], 'each was started once');
  await owner.assign([{ ...shellTask('lives', lives), desiredState: TaskState.SHUTDOWN }]);
  await owner.until(() => stateOf('lives') === TaskState.SHUTDOWN);
  owner.remove(['lives', 'ends']);
  await owner.until(() => owner.removed.size === 2);
  assert.deepEqual(readdirSync(join(stateDir, 'tasks')), []);
  rmSync(stateDir, { recursive: true });
});

test('an executor that cannot describe its machine says why', { timeout: 120_000 }, async () => {
  const socketPath = '/nonexistent/docker.sock';
  const owner = new Owner({ kind: 'docker', socketPath, pull: 'missing' }, 1);
  await using threads = owner.threads;
  await threads.start();
  await assert.rejects(threads.describe(), /docker/i);
});

const job = (id: string, secretIds: readonly string[]): Task => {
  const target = { case: 'file', value: { name: 'key' } } as const;
  const secrets = secretIds.map((secretId) => ({ secretId, secretName: secretId, target }));
  return Task.create({
    id,
    desiredState: TaskState.RUNNING,
    status: { state: TaskState.ASSIGNED },
    spec: { runtime: { case: 'container', value: { command: ['true'], secrets } } },
  });
};

test(
  '[AGT20] stored tasks wait for their secrets until the first complete set',
  { timeout: 120_000 },
  async (t) => {
    const stateDir = mkdtempSync(join(tmpdir(), 'skein-tasks-'));
    t.after(() => rmSync(stateDir, { recursive: true, force: true }));
    const owner = new Owner({ kind: 'process', stateDir }, 1);
    const stored = [job('plain', []), job('needs', ['key']), job('lacks', ['other'])];
    for (const task of stored) owner.tasks.set(task.id, task);
    const statusOf = (id: string): TaskStatus => owner.tasks.get(id)?.status ?? assert.fail(id);
    const hasEnded = (id: string): boolean => statusOf(id).state > TaskState.RUNNING;
    await using threads = owner.threads;
    await threads.start();
    await owner.until(() => hasEnded('plain') && statusOf('needs').err !== '');
    assert.equal(statusOf('plain').state, TaskState.COMPLETE);
    assert.equal(statusOf('needs').state, TaskState.PREPARING);
    assert.match(statusOf('needs').err, /waiting for a manager/);

    // The archives of a few stacks are more than one message of a lane can hold.
    const spec = { data: new Uint8Array(500_000) };
    for (let at = 0; at < 150; at += 1)
      owner.secrets.push(Secret.create({ id: `part${at}`, spec }));
    owner.secrets.push(Secret.create({ id: 'key' }));
    threads.replaceDependencies();
    await owner.until(() => hasEnded('needs') && hasEnded('lacks'));
    assert.equal(statusOf('needs').state, TaskState.COMPLETE);
    assert.equal(statusOf('lacks').err, 'secret other not found');

    // A new thread does not wait again.
    await threads.kill(0);
    await owner.assign([job('later', ['key'])]);
    await owner.until(() => hasEnded('later'));
    assert.equal(statusOf('later').state, TaskState.COMPLETE);
    owner.remove([...owner.tasks.keys()]);
    await owner.until(() => owner.removed.size === 4);
  },
);
