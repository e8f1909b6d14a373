/** A single file on its way into a backup and out of a restore. This process stands for its container. */
import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { test, type TestContext } from 'node:test';
import {
  fillWithFile,
  linkedFileOf,
  linkFile,
  takeRestored,
} from '../../../shared/host/docker/file-volumes.ts';
import {
  fingerprint,
  pendingLogOf,
  writersRecordOf,
} from '../../../shared/host/docker/written-files.ts';
import { fileVolumeName, parseFileVolume } from '../../../shared/model/data/file-volumes.ts';
import { FileCaptures } from './file-captures.ts';
import { UnpausedWriterError } from './pause.ts';

const NAME = fileVolumeName('shop', './data/app.db');

function open(t: TestContext) {
  const root = fs.mkdtempSync(join(tmpdir(), 'skein-file-captures-'));
  t.after(() => fs.rmSync(root, { recursive: true }));
  const [path, dataPath] = [join(root, 'kept', 'file'), join(root, 'volume', '_data')];
  for (const each of [dirname(path), dataPath]) fs.mkdirSync(each, { recursive: true });
  fs.writeFileSync(join(dirname(path), 'sent'), fingerprint(new Uint8Array()));
  fs.writeFileSync(path, '');
  /** Resolves with the path of the file that a backup would read. */
  async function capture(filePath = path, paused?: readonly string[]): Promise<string> {
    const request = {
      purpose: 'backup',
      volumes: [{ name: NAME, recordId: 'r', epoch: 1, filePath }],
      scratch: join(root, 'scratch'),
      before: [],
      after: [],
      pause: true,
      maxPauseMs: undefined,
    } as const;
    const files = await FileCaptures.of(request, [{ path: dataPath, isPooled: false, labels: {} }]);
    await files.copy(paused ?? (await files.paths()));
    return join(files.replaceIn([dirname(dataPath)])[0] ?? '', '_data', 'app.db');
  }
  const addWriter = (id = fs.readFileSync('/proc/self/cgroup', 'utf8')): void =>
    fs.writeFileSync(writersRecordOf(path), JSON.stringify({ writers: [{ id, target: path }] }));
  return { path, dataPath, capture, addWriter };
}

const textOf = (path: string): string => fs.readFileSync(path, 'utf8');

test('[DOC158] a backup has the file with its mode, or a restored one that no task has taken', async (t) => {
  const { path, dataPath, capture } = open(t);
  await assert.rejects(capture(''), /app\.db has not reached this node yet/);
  await assert.rejects(capture(join(dirname(path), 'sent')), /has not reached/);
  await assert.rejects(capture(join(dataPath, 'file')), /has not reached/);
  await assert.rejects(capture(path, []), UnpausedWriterError);
  fs.rmSync(path);
  assert.deepEqual(fs.readdirSync(dirname(await capture())), []);
  fs.writeFileSync(path, 'ana');
  fs.chmodSync(path, 0o640);
  const copy = await capture();
  assert.deepEqual([textOf(copy), fs.statSync(copy).mode & 0o777], ['ana', 0o640]);
  assert.deepEqual(fs.readdirSync(dataPath), []);
  fs.writeFileSync(join(dataPath, 'app.db'), 'restored');
  assert.equal(textOf(await capture('')), 'restored');
});

test("[DOC158] a file's name in its backup is a plain name, whatever its path", () => {
  for (const [file, base] of [
    ['./a/b.db', 'b.db'],
    ['./a b', 'a_b'],
    ['./...', 'file'],
  ] as const)
    assert.deepEqual(parseFileVolume(fileVolumeName('shop', file)), { stack: 'shop', base });
});

for (const mode of ['wal', 'delete']) {
  test(`[DOC158] the backup of a database in journal mode ${mode} has exactly its committed rows`, async (t) => {
    const { path, capture, addWriter } = open(t);
    using live = new DatabaseSync(path);
    live.exec(`PRAGMA journal_mode=${mode}; PRAGMA cache_size=1; CREATE TABLE t(v)`);
    const insert = live.prepare('INSERT INTO t VALUES (randomblob(3000))');
    for (let row = 0; row < 5; row += 1) insert.run();
    live.exec('BEGIN; UPDATE t SET v = NULL');
    for (let row = 0; row < 200; row += 1) insert.run();
    addWriter('a container that has ended');
    await assert.rejects(capture(), UnpausedWriterError);
    addWriter();
    fs.writeFileSync(pendingLogOf(path), '');
    await assert.rejects(capture(), UnpausedWriterError);
    fs.rmSync(pendingLogOf(path));
    using copy = new DatabaseSync(await capture());
    const counts = copy.prepare('SELECT count(*) AS rows, count(v) AS kept FROM t').get();
    assert.deepEqual({ ...counts }, { rows: 5, kept: 5 });
    assert.equal(copy.prepare('PRAGMA integrity_check').get()?.['integrity_check'], 'ok');
  });
}

test('[DOC159] a restored file replaces the mounted one in place and once, and that one is kept', async (t) => {
  const { path, dataPath, capture, addWriter } = open(t);
  const { ino } = fs.statSync(path);
  const replaced = (): string[] => fs.globSync(`${path}.replaced-*`).map((each) => textOf(each));
  const restore = async (text: string): Promise<void> => {
    fs.writeFileSync(join(dataPath, 'app.db'), text, { mode: 0o600 });
    await takeRestored(dataPath, path);
  };
  fs.writeFileSync(path, 'from a removed stack');
  addWriter();
  fs.writeFileSync(pendingLogOf(path), '');
  await restore('ana');
  assert.deepEqual([textOf(path), fs.statSync(path).ino], ['ana', ino]);
  assert.deepEqual(replaced(), ['from a removed stack']);
  assert.deepEqual([writersRecordOf(path), pendingLogOf(path)].filter(fs.existsSync), []);
  assert.equal(await linkedFileOf(dataPath), path);

  fs.writeFileSync(path, 'ana, bo');
  await capture();
  await takeRestored(dataPath, path);
  assert.equal(textOf(path), 'ana, bo');
  // The next restore sets the volume's data aside.
  await fillWithFile(NAME, dataPath);
  assert.equal(textOf(join(dataPath, 'app.db')), 'ana, bo');
  await restore('ana');
  assert.deepEqual([textOf(path), replaced().length], ['ana', 1]);
});

test('[DOC159] setting a file aside replaces no restored file, and leaves no partial copy that passes for one', async (t) => {
  const { path, dataPath } = open(t);
  fs.writeFileSync(path, 'live');
  await fillWithFile(NAME, dataPath);
  await linkFile(dataPath, path);
  await fillWithFile('shop_data', dataPath);
  assert.deepEqual(fs.readdirSync(dataPath), []);

  fs.writeFileSync(join(dataPath, '+draft'), 'li');
  await takeRestored(dataPath, path);
  await fillWithFile(NAME, dataPath);
  assert.deepEqual(fs.readdirSync(dataPath), ['app.db']);
  fs.writeFileSync(path, 'later');
  await fillWithFile(NAME, dataPath);
  assert.equal(textOf(join(dataPath, 'app.db')), 'live');

  for (const each of [path, join(dataPath, 'app.db')]) fs.rmSync(each);
  await fillWithFile(NAME, dataPath);
  assert.deepEqual(fs.readdirSync(dataPath), []);
});
