/** Task databases as older versions wrote them, with and without checksums. */
import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { crc32 } from 'node:zlib';
import { open } from 'lmdb';
import { filesContaining } from '../../../../test/support/files-containing.ts';
import { Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState, TaskStatus } from '../../../shared/wire/gen/types.ts';
import { silentLog } from '../../log.ts';
import { newDataKey } from '../../cluster/raft/log/cipher.ts';
import { TaskDatabase } from './task-database.ts';

const KEY = newDataKey();
const TEXT = 'PASSWORD=sesame, open';

const container = { env: [TEXT] };
const task = Task.create({ id: 't1', spec: { runtime: { case: 'container', value: container } } });
const status = TaskStatus.create({ state: TaskState.RUNNING, message: TEXT });

function withSum(record: Uint8Array): Buffer {
  const sum = Buffer.alloc(4);
  sum.writeUInt32LE(crc32(record));
  return Buffer.concat([record, Buffer.from([0xc5, 0x3e]), sum]);
}

type Encryptor = (record: Uint8Array) => Buffer;

/** A directory with the database of an older version. */
async function oldDatabase(written: Encryptor): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-plain-'));
  const path = join(directory, 'tasks.mdb');
  const root = open<Buffer, string>({ path, encoding: 'binary', maxDbs: 2 });
  const [tasks, statuses] = ['tasks', 'statuses'].map((name) =>
    root.openDB<Buffer, string>({ name, encoding: 'binary' }),
  );
  await tasks?.put('t1', written(Task.encode(task)));
  await statuses?.put('t1', written(TaskStatus.encode(status)));
  await root.close();
  return directory;
}

async function assertTakenOver(directory: string): Promise<void> {
  await using database = await TaskDatabase.open(directory, KEY, silentLog);
  assert.deepEqual(database.ids(), ['t1']);
  assert.deepEqual(database.status('t1'), status);
  assert.deepEqual(Task.decode(database.get('t1') ?? new Uint8Array()), { ...task, status });
  assert.deepEqual(filesContaining(directory, TEXT), []);
  assert.deepEqual(readdirSync(directory).toSorted(), [
    'sealed-tasks.mdb',
    'sealed-tasks.mdb-lock',
  ]);
}

const VERSIONS: readonly (readonly [string, Encryptor])[] = [
  ['without checksums', (record) => Buffer.from(record)],
  ['with checksums', withSum],
];
for (const [name, written] of VERSIONS) {
  test(`[AGT16] a database ${name} is taken over, and no readable copy of it stays`, async () => {
    const directory = await oldDatabase(written);
    try {
      assert.notDeepEqual(filesContaining(directory, TEXT), []);
      await assertTakenOver(directory);
      await assertTakenOver(directory);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
}

test('[AGT16] the next start completes the takeover of an unencrypted task database that a crash has interrupted', async () => {
  const directory = await oldDatabase(withSum);
  const plain = join(directory, 'tasks.mdb');
  const copy = `${directory}.copy`;
  try {
    cpSync(plain, copy);
    await assertTakenOver(directory);
    // It came before the old one got its other name: all of it is taken again.
    cpSync(copy, plain);
    await assertTakenOver(directory);
    // It came while that one was being overwritten.
    cpSync(copy, join(directory, 'tasks.spent'));
    await assertTakenOver(directory);
  } finally {
    rmSync(directory, { recursive: true });
    rmSync(copy);
  }
});

test('[AGT16] a corrupt unencrypted task database is discarded with a warning, and no readable copy of it stays', async () => {
  const directory = await oldDatabase(withSum);
  const printed: string[] = [];
  const log = { ...silentLog, warn: (_: object, text: string) => void printed.push(text) };
  try {
    writeFileSync(join(directory, 'tasks.mdb'), `${TEXT}\n`.repeat(1000));
    await using database = await TaskDatabase.open(directory, KEY, log);
    assert.deepEqual(database.ids(), []);
    assert.match(printed.join(), /tasks\.mdb is corrupt; tasks will be fetched from the manager/);
    assert.deepEqual(filesContaining(directory, TEXT), []);
  } finally {
    rmSync(directory, { recursive: true });
  }
});
