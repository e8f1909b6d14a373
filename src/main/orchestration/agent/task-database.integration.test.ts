import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState, TaskStatus } from '../../../shared/wire/gen/types.ts';
import { silentLog } from '../../log.ts';
import { newDataKey } from '../../cluster/raft/log/cipher.ts';
import { TaskDatabase } from './task-database.ts';

const KEY = newDataKey();
const task = Task.create({ id: 't1', status: { state: TaskState.ASSIGNED } });
const running = TaskStatus.create({ state: TaskState.RUNNING });

test('tasks and what became of them are there after a restart', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-tasks-'));
  try {
    {
      await using database = new TaskDatabase(directory, KEY);
      await database.assign([task]);
      await database.setStatuses([
        { taskId: 't1', status: running },
        { taskId: 'nobody', status: running },
      ]);
      await database.assign([task]);
    }
    await using database = new TaskDatabase(directory, KEY);
    assert.deepEqual(database.ids(), ['t1']);
    assert.deepEqual(database.status('t1'), running);
    assert.equal(Task.decode(database.get('t1') ?? new Uint8Array()).status.state, running.state);
    await database.remove(['t1']);
    assert.deepEqual([...database.all()], []);
  } finally {
    await rm(directory, { recursive: true });
  }
});

test('[AGT13] a damaged database is begun anew, and that is said', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-tasks-'));
  const path = join(directory, 'sealed-tasks.mdb');
  const printed: string[] = [];
  const log = { ...silentLog, warn: (_: object, text: string) => void printed.push(text) };
  const idsAfter = async (bytes: Uint8Array): Promise<string[]> => {
    await writeFile(path, bytes);
    await using again = await TaskDatabase.open(directory, KEY, log);
    await again.assign([{ ...task, id: 't2' }]);
    return again.ids();
  };
  try {
    {
      await using database = await TaskDatabase.open(directory, KEY, log);
      await database.assign([task]);
    }
    const good = await readFile(path);
    assert.deepEqual(await idsAfter(good), ['t1', 't2']);
    assert.deepEqual(printed, []);
    const changed = Buffer.from(good);
    changed[changed.lastIndexOf(Buffer.from('t1')) + 30]! ^= 1; // in what stands after the key
    assert.deepEqual(await idsAfter(changed), ['t2']);
    assert.deepEqual(await idsAfter(good.subarray(0, good.length / 2)), ['t2']);
    assert.equal(printed.length, 2);
    assert.match(printed[0] ?? '', /sealed-tasks\.mdb is corrupt; recreated it/);
  } finally {
    await rm(directory, { recursive: true });
  }
});

test('a task database that is closing reads as empty, and ignores writes', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-tasks-'));
  try {
    const database = new TaskDatabase(directory, KEY);
    await database.assign([task]);
    const closed = database[Symbol.asyncDispose]();
    assert.deepEqual(
      [database.has('t1'), database.ids(), database.get('t1')],
      [false, [], undefined],
    );
    await database.setStatuses([{ taskId: 't1', status: running }]);
    await database.remove(['t1']);
    await closed;
    // LMDB forgets its last read in a later turn, and throws there if it was one after the close.
    await new Promise((resolve) => setTimeout(resolve, 5));
    await using again = new TaskDatabase(directory, KEY);
    assert.deepEqual(again.ids(), ['t1']);
    assert.equal(again.status('t1')?.state, TaskState.ASSIGNED);
  } finally {
    await rm(directory, { recursive: true });
  }
});

test('[AGT13] a disk that is really full says so, ends nothing, and goes on when it has room', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-tasks-'));
  try {
    const filler = new URL('./testing/fill-disk.ts', import.meta.url).pathname;
    const command = `ulimit -f 1000; exec "$0" "$@"`;
    const args = ['-c', command, process.execPath, filler, directory];
    const { stdout } = await promisify(execFile)('sh', args);
    assert.match(stdout, /^DiskError: cannot write .*sealed-tasks\.mdb: .*\ntaken: true\n$/);
  } finally {
    await rm(directory, { recursive: true });
  }
});

test('[AGT13] no write reaches LMDB on a file system that has failed', async (t) => {
  using directory = fs.mkdtempDisposableSync(join(tmpdir(), 'skein-tasks-'));
  await using database = new TaskDatabase(directory.path, KEY);
  const { mock } = t.mock.method(fs, 'openSync', () => {
    throw Object.assign(new Error('EIO: i/o error'), { code: 'EIO' });
  });
  syncBuiltinESMExports();
  const assigned = database.assign([task]);
  mock.restore();
  syncBuiltinESMExports();
  await assert.rejects(assigned, /cannot write .*: EIO/);
  assert.deepEqual(database.ids(), []);
});
