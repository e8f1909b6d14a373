import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState, TaskStatus } from '../../../shared/wire/gen/types.ts';
import { silentLog } from '../../log.ts';
import { newDataKey } from '../../cluster/raft/log/cipher.ts';
import { RetryingStorage } from './retrying-storage.ts';
import { TaskDatabase } from './task-database.ts';

/** A database on a disk that is full while `isFull`. */
class FullDisk extends TaskDatabase {
  isFull = false;

  override async assign(tasks: readonly Task[]): Promise<void> {
    this.#check();
    await super.assign(tasks);
  }

  override async setStatuses(updates: Parameters<TaskDatabase['setStatuses']>[0]): Promise<void> {
    this.#check();
    await super.setStatuses(updates);
  }

  #check(): void {
    if (this.isFull) throw new Error('the disk is full');
  }
}

test('[AGT13] what a full disk does not take is told once, and is there when it has room', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-patient-'));
  const printed: string[] = [];
  const note = (_: object, text: string): void => void printed.push(text);
  const status = TaskStatus.create({ state: TaskState.RUNNING });
  try {
    await using disk = new FullDisk(directory, newDataKey());
    const storage = new RetryingStorage(disk, { ...silentLog, error: note, info: note }, 10);
    await storage.assign([Task.create({ id: 'old' }), Task.create({ id: 'gone' })]);
    disk.isFull = true;
    await storage.setStatuses([{ taskId: 'old', status }]);
    assert.equal(
      Task.decode([...storage.all()][1]?.bytes ?? assert.fail()).status.state,
      status.state,
    );
    await storage.remove(['gone']);
    const desiredState = TaskState.SHUTDOWN;
    await storage.assign([Task.create({ id: 'old', desiredState })]);
    assert.partialDeepStrictEqual(Task.decode(storage.get('old') ?? assert.fail()), {
      desiredState,
      status: { state: TaskState.RUNNING },
    });
    const assigned = storage.assign([Task.create({ id: 'new' })]);
    assert.equal(storage.status('old')?.state, TaskState.RUNNING);
    await new Promise((resolve) => setTimeout(resolve, 50));
    assert.deepEqual(disk.ids(), ['gone', 'old']);
    disk.isFull = false;
    await assigned;
    while (disk.has('gone')) await new Promise((resolve) => setTimeout(resolve, 5));
    assert.deepEqual(disk.ids(), ['new', 'old']);
    assert.equal(disk.status('old')?.state, TaskState.RUNNING);
    assert.equal(Task.decode(disk.get('old') ?? assert.fail()).desiredState, desiredState);
    assert.deepEqual(printed, [
      'cannot write to the task database; retrying',
      'task database writes succeed again',
    ]);
  } finally {
    await rm(directory, { recursive: true });
  }
});

test('[AGT13] a task is told to stop although its disk has stalled', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-patient-'));
  t.after(() => rm(directory, { recursive: true }));
  await using disk = new TaskDatabase(directory, newDataKey());
  const storage = new RetryingStorage(disk, silentLog);
  await storage.assign([Task.create({ id: 'old' })]);
  t.mock.method(disk, 'assign', () => new Promise(() => undefined));
  t.mock.timers.enable({ apis: ['setTimeout'] });
  storage.hasDiskFailed = () => true;
  const assigned = storage.assign([
    Task.create({ id: 'new' }),
    Task.create({ id: 'old', desiredState: TaskState.SHUTDOWN }),
  ]);
  t.mock.timers.tick(10_000);
  await assigned;
  t.mock.timers.reset();
  assert.equal(storage.get('new'), undefined);
  assert.equal(Task.decode(storage.get('old') ?? assert.fail()).desiredState, TaskState.SHUTDOWN);
});
