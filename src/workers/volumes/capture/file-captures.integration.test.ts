/** A single file on its way into a backup and out of a restore. This process stands for its container. */
import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { test, type TestContext } from 'node:test';
import { fillWithFile, takeRestored } from '../../../shared/host/docker/file-volumes.ts';
import { fingerprint, writersRecordOf } from '../../../shared/host/docker/written-files.ts';
import { fileVolumeName } from '../../../shared/model/data/file-volumes.ts';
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
  async function capture(filePath = path): Promise<string> {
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
    await files.copy(await files.paths());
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
  fs.writeFileSync(path, 'ana');
  fs.chmodSync(path, 0o640);
  const copy = await capture();
  assert.deepEqual([textOf(copy), fs.statSync(copy).mode & 0o777], ['ana', 0o640]);
  assert.deepEqual(fs.readdirSync(dataPath), []);
  fs.writeFileSync(join(dataPath, 'app.db'), 'restored');
  assert.equal(textOf(await capture('')), 'restored');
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
  await restore('ana');
  assert.deepEqual([textOf(path), fs.statSync(path).ino], ['ana', ino]);
  assert.deepEqual(replaced(), ['from a removed stack']);
  assert.equal(fs.existsSync(writersRecordOf(path)), false);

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
