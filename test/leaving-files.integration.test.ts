/** What a node does with the single files that containers can write to, when it or a task leaves. */
import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { forgetCluster } from '../src/main/runtime/node/leaving.ts';
import { readPart, writePart } from '../src/main/workloads/volumes/worker/file-parts.ts';
import { FilePart } from '../src/shared/wire/gen/volumes.ts';
import { KeptFiles } from '../src/workers/tasks/executors/docker/kept-files.ts';
import type { TaskFile } from '../src/workers/tasks/executors/task-files.ts';

const SENT: TaskFile = {
  kind: 'secret',
  target: '/f',
  uid: 0,
  gid: 0,
  mode: 0o644,
  data: Buffer.from('sent'),
};

function open(t: TestContext) {
  const stateDir = fs.mkdtempSync(join(tmpdir(), 'skein-leaving-'));
  t.after(() => fs.rmSync(stateDir, { recursive: true }));
  const mount = (name: string): string => {
    const files = new KeptFiles(join(stateDir, 'worker', 'files'));
    const path = files.pathOf('shop', { name }, SENT);
    files.use('t1', path, SENT);
    return path;
  };
  return { stateDir, root: join(stateDir, 'worker', 'files'), mount };
}

test('[NODE24] written files stay in place, and no later node mounts or deletes them', async (t) => {
  const { stateDir, mount } = open(t);
  const paths: string[] = [];
  for (const text of ['first', 'second']) {
    const [path, unchanged] = [mount('./app.db'), mount('./key')];
    assert.equal(fs.readFileSync(path, 'utf8'), 'sent');
    fs.writeFileSync(path, text);
    fs.writeFileSync(join(stateDir, 'worker', 'mesh.bin'), '');
    await forgetCluster(stateDir);
    assert.deepEqual(fs.readdirSync(join(stateDir, 'worker')), ['files']);
    assert.ok(!fs.existsSync(unchanged));
    paths.push(path);
  }
  assert.deepEqual(
    paths.map((path) => fs.readFileSync(path, 'utf8')),
    ['first', 'second'],
  );
  const current = mount('./app.db');
  assert.equal(fs.readFileSync(current, 'utf8'), 'sent');
  for (const path of paths) fs.rmSync(dirname(path), { recursive: true });
  assert.equal(mount('./app.db'), current, 'deleting the old files does not move the current one');
});

test('[NODE24] nothing stays if no file was written', async (t) => {
  const { stateDir, mount } = open(t);
  mount('./key');
  await forgetCluster(stateDir);
  assert.deepEqual(fs.readdirSync(stateDir), []);
});

function start(root: string, path: string, file: TaskFile): void {
  const files = new KeptFiles(root);
  files.permit(path, { name: './acme.json', writes: true, isState: true }, file);
  if (process.getuid?.() === 0) files.applySentOwner(path, file);
}

function accessOf(path: string) {
  const { mode, uid, gid } = fs.statSync(path);
  return { mode: mode & 0o777, uid, gid };
}

test('[BIND38] a copy keeps the mode and owner that a container left, until the service asks for others', async (t) => {
  const [from, to] = [open(t), open(t)];
  const [source, target] = [from.mount('./acme.json'), to.mount('./acme.json')];
  start(from.root, source, SENT);
  fs.writeFileSync(source, 'key');
  fs.chmodSync(source, 0o600);
  if (process.getuid?.() === 0) fs.chownSync(source, 1000, 1001);
  const left = accessOf(source);
  for (const file of [SENT, { ...SENT, mode: 0o660 }, { ...SENT, uid: 70, gid: 71 }]) {
    start(to.root, target, file);
    const part = (await readPart(from.root, FilePart.create({ path: source }))) ?? assert.fail();
    await writePart(to.root, { ...part, stack: 'shop', name: './acme.json' });
    start(to.root, target, file);
    const { mode, uid } = accessOf(target);
    if (file === SENT) assert.deepEqual(accessOf(target), left);
    else if (file.uid === 0) assert.equal(mode, 0o660);
    else assert.deepEqual([mode, uid], [0o600, process.getuid?.() || 70]);
  }
});

test('[BIND34] a large file arrives in place, and the changes that it replaces are kept', async (t) => {
  const [from, to] = [open(t), open(t)];
  const [source, target] = [from.mount('./db.json'), to.mount('./db.json')];
  const text = 'new'.repeat(500_000);
  fs.writeFileSync(source, text);
  fs.writeFileSync(target, 'left behind');
  const { ino } = fs.statSync(target);
  for (let offset = 0, isLast = false; !isLast;) {
    assert.equal(fs.readFileSync(target, 'utf8'), 'left behind');
    const part =
      (await readPart(from.root, FilePart.create({ path: source, offset }))) ?? assert.fail();
    await writePart(to.root, { ...part, stack: 'shop', name: './db.json' });
    offset += part.data.length;
    ({ isLast } = part);
  }
  assert.deepEqual(
    [fs.readFileSync(target, 'utf8') === text, fs.statSync(target).ino],
    [true, ino],
  );
  const kept = fs.globSync(`${target}.*`).map((path) => fs.readFileSync(path, 'utf8'));
  assert.deepEqual(kept, ['left behind']);
  assert.equal(await readPart(from.root, FilePart.create({ path: target })), undefined);
});
