/** Archives applied to a directory on disk, in the layout of an engine's volume. */
import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { zstdCompressSync } from 'node:zlib';
import {
  type ArchiveEntry,
  outlineOf,
  packArchive,
  parentOf,
  unpackArchive,
} from '../../../../../shared/host/file-archive.ts';
import { fc } from '../../../../../../test/support/fast-check.ts';
import { RUNS_LONG } from '../../../../../../test/support/long.ts';
import { FakeEngine, whyNoDisk } from '../../../../volumes/testing/fake-engine.ts';
import { type Active, SentVolume, type Update } from './sent-volume.ts';
import { claimOf } from './task-archives.ts';

type Names = readonly string[] | Active;
type Files = Readonly<Record<string, string>>;

const ME = { uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0 };
const AS_ROOT = { skip: ME.uid !== 0 && 'only root can change owners' };

/** A text that starts with `->` is a link. */
function archiveOf(files: Files): Buffer {
  const entries = new Map<string, ArchiveEntry>();
  const addDirectory = (path: string): void => {
    if (path !== '') addDirectory(parentOf(path));
    entries.getOrInsert(path, { path, kind: 'directory', mode: 0o755, data: Buffer.alloc(0) });
  };
  addDirectory('');
  for (const [path, text] of Object.entries(files)) {
    addDirectory(parentOf(path));
    const kind = text.startsWith('->') ? 'link' : 'file';
    entries.set(path, { path, kind, mode: 0o644, data: Buffer.from(text.replace(/^->/, '')) });
  }
  return packArchive([...entries.values()]);
}

const runAs = (service: string, uid: number, writes: boolean) => {
  const [owner, rank] = claimOf({ uid, gid: uid }, { uid: 501, gid: 20, mode: 0o755 }, writes);
  return { service, claim: { ...owner, rank, service } };
};

/** A container has the name of its service, unless a test says otherwise. */
const activeOf = (names: Names): Active =>
  'get' in names ? names : new Map(names.map((name) => [name, name]));

const file = (path: string, size = 0) => [path, 'file', 0o644, size];

/** @param pooled the `_data` of a volume in a pool */
function open(t: TestContext, pooled?: string) {
  const top = fs.mkdtempSync(join(tmpdir(), 'skein-sent-'));
  t.after(() => fs.rmSync(top, { recursive: true }));
  const data = pooled ?? join(top, 'volume/_data');
  fs.mkdirSync(data, { recursive: true });
  const volume = () => SentVolume.open(data, { isReadOnly: false, base: ME }, t.signal);
  let clock = 0;
  type Start = Partial<Update['task']> & Partial<Pick<Update, 'claim' | 'isRun' | 'container'>>;
  /** Resolves with the content of the kept files. @param active services with a running container */
  async function start(files: Files, options: Start = {}, active: Names = []) {
    clock += 1;
    const { service = 'web', createdMs = clock, specVersion = clock, isRun = false } = options;
    await using opened = await volume();
    await opened.update({
      container: options.container ?? service,
      archive: archiveOf(files),
      task: { service, createdMs, specVersion },
      isRun,
      claim: options.claim ?? { ...ME, service, rank: 0 },
      active: activeOf(active),
    });
    return (await opened.keptPaths(10)).map(read);
  }
  function read(path: string): string {
    const at = join(data, path);
    if (fs.lstatSync(at).isSymbolicLink()) return `->${fs.readlinkSync(at)}`;
    return fs.readFileSync(at, 'utf8');
  }
  const list = (path: string): readonly string[] =>
    fs.readdirSync(join(data, path), { withFileTypes: true }).flatMap((entry) => {
      if (entry.name === '.skein-sent') return [];
      return entry.isDirectory() ? list(join(path, entry.name)) : join(path, entry.name);
    });
  return {
    top,
    volume,
    start,
    /** @param active undefined for a job that has completed */
    end: async (container: string, active?: Names): Promise<void> => {
      await using opened = await volume();
      await opened.leave(container, active && (() => Promise.resolve(activeOf(active))));
    },
    at: (path: string): string => join(data, path),
    files: (): Files => Object.fromEntries(list('').map((path) => [path, read(path)])),
    write: (path: string, text: string): void => {
      fs.mkdirSync(dirname(join(data, path)), { recursive: true });
      fs.writeFileSync(join(data, path), text);
    },
  };
}

test('[SENT2] an update changes what was sent, and leaves what containers wrote', async (t) => {
  const { start, write, files, at } = open(t);
  const same = { edited: '1', deleted: '1', link: '->/etc/passwd' };
  await start({ ...same, a: '1', 'old/x': '1', 'mixed/x': '1', dropped: '1', kind: '1' });
  write('edited', 'mine');
  write('dropped', 'mine');
  write('mixed/own', 'mine');
  fs.rmSync(at('deleted'));
  assert.deepEqual(await start({ ...same, a: '2', 'new/b': '2', 'kind/c': '2' }), []);
  assert.deepEqual(files(), {
    a: '2',
    dropped: 'mine',
    edited: 'mine',
    'kind/c': '2',
    link: '->/etc/passwd',
    'mixed/own': 'mine',
    'new/b': '2',
  });
  assert.equal(fs.existsSync(at('old')), false);
});

test("[SENT3] a conflict keeps the container's version, and is reported until that is deleted", async (t) => {
  const { start, write, files, at } = open(t);
  await start({ a: '1', b: '1' });
  for (const path of ['a', 'new', 'directory/inner']) write(path, `my ${path}`);
  write('b', '2');
  const next = { a: '2', b: '2', new: '2', directory: '2' };
  const kept = ['my new', 'my directory/inner', 'my a'];
  assert.deepEqual(await start(next), kept);
  assert.deepEqual(files(), next);
  assert.deepEqual(await start(next), kept);
  assert.match(fs.readdirSync(at('.skein-sent/kept')).join(), /^[\dT.]+Z-[\da-f]{24}$/);
  fs.rmSync(at('.skein-sent/kept'), { recursive: true });
  assert.deepEqual(await start(next), []);
});

test('[SENT36] a kept file counts as a write until it is deleted', async (t) => {
  const { start, write, at } = open(t);
  const hasWrites = async () => {
    await using volume = await SentVolume.open(at(''), { isReadOnly: false, base: ME }, t.signal);
    return (await volume.preview(unpackArchive(archiveOf({})), [])).hasWrites;
  };
  await start({ page: '1' });
  assert.equal(await hasWrites(), false);
  write('page', 'mine');
  assert.deepEqual(await start({ page: '2' }), ['mine']);
  assert.equal(await hasWrites(), true);
  fs.rmSync(at('.skein-sent/kept'), { recursive: true });
  assert.equal(await hasWrites(), false);
});

test("[SENT14] a container's file is not deleted after the same content was sent", async (t) => {
  const { start, write, files } = open(t);
  await start({ page: '1' });
  write('upload', 'mine');
  await start({ page: '1', upload: 'mine' });
  await start({ page: '1' });
  assert.deepEqual(files(), { page: '1', upload: 'mine' });
});

test('[SENT3] with a damaged manifest, nothing is overwritten or removed unreported', async (t) => {
  const { start, write, files } = open(t);
  await start({ a: '1', b: '1' });
  write('.skein-sent/manifest', '{"archive":"","senders":[1],"sent":[["../x",["file"]]]}');
  assert.deepEqual(await start({ a: '2' }), ['1']);
  assert.deepEqual(files(), { a: '2', b: '1' });
});

test("[SENT10] a volume that was copied without its attributes keeps the containers' files", async (t) => {
  const { start, write, files, at, top } = open(t);
  await start({ a: '1', b: '1' });
  write('a', 'mine');
  fs.renameSync(at(''), join(top, 'original'));
  fs.cpSync(join(top, 'original'), at(''), { recursive: true });
  assert.deepEqual(await start({ a: '1', b: '1' }), []);
  assert.deepEqual(await start({ a: '1', b: '2' }), []);
  assert.deepEqual(files(), { a: 'mine', b: '2' });
});

test('[SENT11] links that a container has left in the volume are not followed', async (t) => {
  const { start, files, at, top } = open(t);
  const outside = join(top, 'outside');
  fs.mkdirSync(outside);
  fs.writeFileSync(join(outside, 'x'), '1');
  await start({ 'changed/x': '1', 'changed/y': '1', 'removed/x': '1', file: '1' });
  for (const name of ['changed', 'removed', 'file']) {
    fs.rmSync(at(name), { recursive: true });
    fs.symlinkSync(name === 'file' ? join(outside, 'x') : outside, at(name));
  }
  const next = { 'changed/x': '2', 'changed/y': '1', file: '2' };
  assert.deepEqual(await start(next), [`->${outside}/x`, `->${outside}`]);
  assert.deepEqual(files(), { ...next, removed: `->${outside}` });
  fs.rmSync(at('.skein-sent'), { recursive: true });
  fs.symlinkSync(outside, at('.skein-sent'));
  fs.writeFileSync(at('file'), 'mine');
  await assert.rejects(start({ ...next, file: '3' }), /in the place of \.skein-sent/);
  assert.deepEqual(fs.readdirSync(outside), ['x']);
  assert.equal(fs.readFileSync(join(outside, 'x'), 'utf8'), '1');
});

test('[SENT12] an interrupted update is continued or undone without a conflict', async (t) => {
  const before = { a: '1', z: '1' };
  for (const then of [before, { a: '2', b: '2', z: '2' }]) {
    const { start, files } = open(t);
    await start(before);
    const tooLong = { a: '2', b: '2', ['n'.repeat(300)]: '2' };
    await assert.rejects(start(tooLong), { code: 'ENAMETOOLONG' });
    assert.deepEqual(files(), { a: '2', b: '2' });
    assert.deepEqual(await start(then), []);
    assert.deepEqual(files(), then);
  }
});

test('[SENT2] tasks that start at the same time apply an archive once', async (t) => {
  const { start, files } = open(t);
  const sent = Object.fromEntries(Array.from({ length: 20 }, (_, at) => [`d/${at}`, `${at}`]));
  const kept = await Promise.all(['a', 'b', 'c'].map((service) => start(sent, { service })));
  assert.deepEqual(kept.flat(), []);
  assert.deepEqual(files(), sent);
});

test('[SENT4] an old task does not undo an update, and a rollback does', async (t) => {
  const { start, files } = open(t);
  const [one, two] = [{ a: '1' }, { a: '2' }];
  await start(one, { service: 'web' });
  await start(one, { service: 'worker' });
  await start(two, { service: 'web', createdMs: 100, specVersion: 100 });
  await start(one, { service: 'worker' }, ['web']);
  await start(one, { service: 'run', isRun: true }, ['web']);
  await start(one, { service: 'web', createdMs: 99, specVersion: 1 });
  assert.deepEqual(files(), two);
  await start(one, { service: 'web', createdMs: 101, specVersion: 1 }, ['web', 'worker']);
  assert.deepEqual(files(), one);
});

test('[SENT4] the files of a failed migration do not outlast the next start of the old release', async (t) => {
  const { start, files } = open(t);
  await start({ a: '1' });
  await start({ a: '2' }, { service: 'migrate' });
  await start({ a: '1' }, {}, ['migrate']);
  assert.deepEqual(files(), { a: '2' });
  await start({ a: '1' });
  assert.deepEqual(files(), { a: '1' });
});

test('[SENT6] a failed migration gives the running service its files back, and its writes stay', async (t) => {
  const { start, end, write, files, top } = open(t);
  const two = { a: '2', added: '2' };
  await start({ a: '1', removed: '1' });
  await start(two, { service: 'migrate' }, ['web']);
  assert.deepEqual(files(), two);
  write('log', 'mine');
  await end('migrate', ['web']);
  assert.deepEqual(files(), { a: '1', removed: '1', log: 'mine' });
  assert.deepEqual(await start(two, { service: 'migrate' }, ['web']), []);
  await end('migrate');
  await end('migrate', ['web']);
  assert.deepEqual(files(), { ...two, log: 'mine' });
  await start(two, { container: 'next' });
  assert.equal(fs.readdirSync(join(top, 'volume/skein-archives')).length, 1);
});

test('[SENT6] the files of a failed update stay only while one of its containers is active', async (t) => {
  const { start, end, files } = open(t);
  await start({ a: '1' }, { container: 'old' });
  await start({ a: '2' }, { container: 'first' }, ['old']);
  await start({ a: '2' }, { container: 'second' }, ['old', 'first']);
  await end('first', ['old', 'second']);
  assert.deepEqual(files(), { a: '2' });
  await end('second', ['old']);
  assert.deepEqual(files(), { a: '1' });
});

const SERVICES = ['web', 'worker'] as const;
type Step = {
  readonly kind: string;
  readonly services: readonly string[];
  readonly choice: number;
};
const STEP = fc.record<Step>({
  kind: fc.constantFrom('deploy', 'stack rollback', 'service rollback', 'restart', 'write', 'move'),
  services: fc.shuffledSubarray([...SERVICES], { minLength: 2 }),
  choice: fc.nat(5),
});

test('[SENT13] after any history, a rollback brings back what its plan has said', async (t) => {
  const play = async (steps: readonly Step[]) => {
    const { start, end, write, files, volume, top } = open(t);
    type Spec = { readonly page: string; readonly specVersion: number };
    const running = new Map<string, { spec: Spec; previous: Spec; container: string }>();
    let [serial, releases] = [0, 0];
    const active = () => new Map([...running].map(([name, { container }]) => [container, name]));
    /** The old task stops first. */
    async function replace(service: string, spec: Spec, previous: Spec): Promise<void> {
      const old = running.get(service);
      const container = `${service}${++serial}`;
      running.set(service, { spec, previous, container });
      if (old !== undefined) await end(old.container, active());
      await start(
        { page: spec.page },
        { service, container, specVersion: spec.specVersion },
        active(),
      );
    }
    async function release(services: readonly string[], page: string): Promise<void> {
      for (const service of services) {
        const spec = { page, specVersion: ++serial };
        const old = running.get(service)?.spec;
        if (old?.page !== page) await replace(service, spec, old ?? spec);
      }
    }
    async function promised(page: string): Promise<readonly string[]> {
      await using opened = await volume();
      return (await opened.preview(outlineOf(unpackArchive(archiveOf({ page }))), [])).restored;
    }
    await release(SERVICES, '0');
    write('page', 'mine');
    for (const { kind, services, choice } of steps) {
      const [service = 'web'] = services;
      const { spec, previous } = running.get(service) ?? assert.fail();
      if (kind === 'write') write('page', `mine ${++serial}`);
      else if (kind === 'move') {
        // The manifest stays on the old node.
        for (const { container } of running.values()) await end(container, []);
        fs.rmSync(join(top, 'volume/.skein-sent'), { recursive: true });
        for (const [name, each] of running) await replace(name, each.spec, each.previous);
      } else if (kind === 'deploy') await release(services, String(++releases));
      else if (kind === 'restart') await replace(service, { ...spec, specVersion: ++serial }, spec);
      else {
        const page = kind === 'service rollback' ? previous.page : String(choice % (releases + 1));
        const changing = kind === 'service rollback' ? [service] : services;
        if (changing.every((each) => running.get(each)?.spec.page === page)) continue;
        const returns = (await promised(page)).length > 0;
        await (kind === 'service rollback'
          ? replace(service, previous, spec)
          : release(services, page));
        if (returns) assert.match(files()['page'] ?? '', /^mine/);
        assert.deepEqual(await promised(page), []);
      }
    }
  };
  const steps = fc.array(STEP, { minLength: 5, maxLength: 10 });
  await fc.assert(fc.asyncProperty(steps, play), { numRuns: RUNS_LONG ? 100 : 2 });
});

test('[SENT7] a run brings its own files only to a volume that is not in use', async (t) => {
  const { start, end, files } = open(t);
  const run = { service: 'run', isRun: true };
  await start({ a: '1' });
  await start({ a: '2', b: '2' }, run, ['web']);
  assert.deepEqual(files(), { a: '1' });
  await start({ a: '2', b: '2' }, run);
  await start({ a: '1' }, {}, ['run']);
  assert.deepEqual(files(), { a: '2', b: '2' });
  await end('run', ['web']);
  assert.deepEqual(files(), { a: '1' });
});

test(
  "[SENT5] sent files go to the writer's user, and follow an entrypoint's chown",
  AS_ROOT,
  async (t) => {
    const { start, write, at } = open(t);
    const owners = (...paths: string[]) => paths.map((path) => fs.lstatSync(at(path)).uid);
    const sent = { a: '1', 'd/b': '1' };
    await start(sent, runAs('root', 0, true));
    assert.deepEqual(owners('', 'a', 'd/b'), [501, 501, 501]);
    write('own', 'x');
    fs.chownSync(at('own'), 501, 20);
    await start(sent, runAs('app', 1000, true));
    await start(sent, runAs('reader', 70, false));
    assert.deepEqual(owners('', 'a', 'd', 'd/b', 'own'), [1000, 1000, 1000, 1000, 501]);
    for (const path of ['a', 'd']) fs.chownSync(at(path), 999, 999);
    await start({ a: '2', 'd/c': '2' }, runAs('app', 1000, true));
    assert.deepEqual(owners('a', 'd/c'), [999, 999]);
  },
);

test('[SENT5] only a volume without data counts as unused', async (t) => {
  const { volume, write, at } = open(t);
  fs.chmodSync(at(''), 0o777);
  await using opened = await volume();
  assert.equal(await opened.isUnused([]), false);
  fs.chmodSync(at(''), 0o755);
  await opened.addMountPoint('cache/files', false);
  assert.equal(await opened.isUnused(['cache/files']), true);
  write('row', 'x');
  assert.equal(await opened.isUnused(['cache/files']), false);
});

test('[SENT1] an archive with a path outside its directory, or below a link, is refused', () => {
  const root = ['', 'directory', 0o755, 0];
  for (const entries of [
    [file('..')],
    [file('/a')],
    [file('.skein-sent')],
    [['a', 'link', 0o777, 0], file('a/b')],
    [file('a'), file('a')],
    [file('a', 1)],
  ]) {
    const archive = zstdCompressSync(`${JSON.stringify([root, ...entries])}\n`);
    assert.throws(() => unpackArchive(archive), /of the archive is invalid/);
  }
});

test(
  '[POOL1] [SENT3] archives are applied to a subvolume',
  { skip: whyNoDisk('btrfs') },
  async (t) => {
    using engine = await FakeEngine.start();
    await engine.addPool();
    const { start, write, files, at } = open(t, (await engine.create('data', {}, 'pool')).path);
    const claim = { uid: 70, gid: 71, service: 'web', rank: 3 };
    await start({ a: '1', b: '1', 'old/x': '1' }, { claim });
    write('b', 'mine');
    const next = { a: '2', b: '2', 'new/deep/c': '2', 'new/link': '->../a' };
    assert.deepEqual(await start(next, { claim }), ['mine']);
    assert.deepEqual(files(), next);
    const owners = ['a', 'new/deep', 'new/link'].map((path) => fs.lstatSync(at(path)));
    assert.deepEqual(
      owners.map(({ uid, gid, mode }) => `${uid}:${gid} ${(mode & 0o777).toString(8)}`),
      ['70:71 644', '70:71 755', '70:71 777'],
    );
  },
);
