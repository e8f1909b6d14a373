/** The rules for a writable relative directory, from a checkout to a volume. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import * as fs from 'node:fs';
import { test } from 'node:test';
import { type Files, openSentLab } from './support/sent-lab.ts';
import { longTest, RUNS_LONG } from './support/long.ts';

const AS_ROOT = { skip: process.getuid?.() !== 0 && 'only root can change owners' };
const SQLITE = 'SQLite format 3\0';

test('[REM17] [SENT8] an ignored path follows the laptop until a container writes under it', async (t) => {
  const { laptop, volume } = await openSentLab(t);
  laptop.write({ '../.gitignore': 'data/\ndist\n', 'data/seed': '1', 'dist/a': '1' });
  laptop.commit();
  assert.match((await laptop.deploy()).text, /send what Git ignores.*app\/data, \.\/app\/dist/);
  // The engine creates a mount point for a file.
  volume.write({ 'data/orders': 'real', 'dist/mounted': '' });
  laptop.write({ 'data/orders': 'test', 'data/seed': '2', 'data/huge': '' });
  fs.truncateSync(laptop.at('data/huge'), 2 ** 30);
  assert.match((await laptop.deploy()).text, /no changes to apply[^]*hold back.*: \.\/app\/data\n/);
  assert.equal(volume.files()['data/orders'], 'real');
  volume.remove('data/orders');
  laptop.write({ 'dist/a': '2' });
  const { dangers } = await laptop.deploy();
  assert.equal(dangers.length, 1);
  assert.match(dangers.join(), /your changes to \.\/app\/data\/seed, because/);
  assert.deepEqual(volume.files(), { 'data/seed': '1', 'dist/a': '2', 'dist/mounted': '' });
});

for (const isOlder of RUNS_LONG ? [false, true] : [false]) {
  const sender = isOlder ? 'version 0.3' : 'this version';
  test(`[REM25] a clone keeps the ignored files and empty directories that ${sender} has sent`, async (t) => {
    const { laptop, clone, volume, state } = await openSentLab(t);
    laptop.write({ '../.gitignore': '*.jpg\n', ':(odd) "name".jpg': '1', 'up/2.jpg': '2' });
    fs.mkdirSync(laptop.at('tmp'));
    fs.chmodSync(laptop.at('tmp'), 0o775);
    laptop.commit();
    state.isLeaderOlder = isOlder;
    await laptop.deploy();
    assert.equal((await laptop.deploy()).isChanged, false);
    state.isLeaderOlder = false;
    for (const from of [laptop, clone()]) assert.equal((await from.deploy()).isChanged, false);
    for (const page of ['1', '2']) {
      laptop.write({ page });
      laptop.commit();
      assert.deepEqual((await clone().deploy()).dangers, []);
      assert.deepEqual(volume.files(), laptop.files());
    }
    assert.ok(fs.existsSync(volume.at('tmp')));
  });
}

longTest(
  '[REM25] a rollback deletes what a later release has put into an empty directory',
  async (t) => {
    const { laptop, clone, volume, rollback } = await openSentLab(t);
    laptop.write({ page: '1' });
    fs.mkdirSync(laptop.at('lib'));
    laptop.commit();
    await laptop.deploy();
    laptop.write({ page: '2' });
    laptop.commit();
    await clone().deploy();
    laptop.write({ 'lib/new.js': '3' });
    await laptop.deploy();
    await rollback();
    assert.deepEqual([volume.files(), fs.existsSync(volume.at('lib'))], [{ page: '2' }, true]);
  },
);

longTest(
  '[REM25] a file that leaves Git to be ignored stays, and a tracked one beside it follows',
  async (t) => {
    const { laptop, clone, volume } = await openSentLab(t);
    laptop.write({ users: '1', readme: '1' });
    laptop.commit();
    await laptop.deploy();
    volume.write({ row: 'real' });
    laptop.git('rm', '--cached', 'app/users');
    laptop.write({ '../.gitignore': 'app\n', readme: '2', test: 'local' });
    laptop.commit();
    for (const from of [clone(), laptop]) await from.deploy();
    assert.deepEqual(volume.files(), { users: '1', readme: '2', row: 'real' });
  },
);

const WEB = { shop_web: ['./app:/app'] };

type Mounts = Readonly<Record<string, readonly string[]>>;

function composeWith(mounts: Mounts, volume = 'other'): Files {
  const services = Object.fromEntries(
    Object.entries(mounts).map(([name, volumes]) => [
      name.replace('shop_', ''),
      { image: 'a', volumes },
    ]),
  );
  return { '../compose.yaml': JSON.stringify({ services, volumes: { [volume]: {} } }) };
}

/** The file of someone who does exactly what the danger says for this kind of path. */
function advised(danger: string, kind: 'a build' | 'data', mounts: Mounts): Files {
  const advice = danger.split('If it is ').find((each) => each.startsWith(kind));
  assert.ok(advice, danger);
  const next = { ...mounts };
  for (const [, list = '', service = ''] of advice.matchAll(/(\[.*?\]) in (\w+)/g)) {
    const kept = advice.includes('replace the mount') ? [] : mounts[service]!;
    next[service] = kept.concat(JSON.parse(list));
  }
  return composeWith(next, /declare "(.*?):"/.exec(advice)?.[1]);
}

const HIDES_WRITES = /the new mount at \S+ in \w+ hides what containers have written there/;

for (const written of RUNS_LONG ? ['build/page', 'build/uploads/a'] : ['build/page']) {
  test(`[REM26] [CHG33] a changed build is dangerous after a write to ${written}, until it is mounted read-only`, async (t) => {
    const { laptop, volume } = await openSentLab(t);
    laptop.write({ '../.gitignore': 'build\n', 'build/page': '1' });
    laptop.commit();
    await laptop.deploy();
    volume.write({ [written]: 'real' });
    laptop.write({ source: '1' });
    const harmless = await laptop.deploy();
    assert.doesNotMatch(harmless.text, /Warning/);
    assert.deepEqual(harmless.dangers, []);
    const before = volume.files();
    laptop.write({ 'build/page': '2' });
    const refused = await laptop.deploy();
    assert.doesNotMatch(refused.text, /up to date/);
    const danger = refused.dangers.join();
    assert.match(danger, /your changes to \.\/app\/build\/page, /);
    assert.deepEqual(volume.files(), before);
    laptop.write(advised(danger, 'a build', WEB));
    assert.match((await laptop.deploy()).dangers.join(), HIDES_WRITES);
    laptop.write({ 'build/page': '3' });
    const { isChanged, dangers } = await laptop.deploy();
    assert.deepEqual({ isChanged, dangers }, { isChanged: true, dangers: [] });
  });
}

const LOG_PATTERNS = ['app/logs/*\n!.htaccess', 'logs', 'app'];

for (const pattern of RUNS_LONG ? LOG_PATTERNS : LOG_PATTERNS.slice(0, 1)) {
  test(`[REM26] [CHG33] a changed log under ${JSON.stringify(pattern)} is dangerous, until it has the mounts that the danger names`, async (t) => {
    const { laptop, volume } = await openSentLab(t);
    const mounts = { ...WEB, shop_reader: ['./app:/in:ro'] };
    laptop.write({ '../.gitignore': pattern, 'logs/a.log': '1', 'logs/.htaccess': '1' });
    laptop.write(composeWith(mounts));
    laptop.commit();
    await laptop.deploy();
    volume.write({ 'logs/a.log': 'real' });
    laptop.write({ 'logs/a.log': '2' });
    const danger = (await laptop.deploy()).dangers.join();
    assert.match(danger, /If it is data.*\["[\w.-]+:\/in[\w/]*:ro".* in shop_reader/);
    laptop.write(advised(danger, 'data', mounts));
    const { dangers } = await laptop.deploy();
    // A whole mount keeps its volume, so it hides nothing.
    assert.equal(dangers.length, pattern === 'app' ? 0 : 2, dangers.join());
    for (const each of dangers) assert.match(each, /stays in volume shop_dir-app/);
    laptop.write({ 'logs/a.log': '3', 'logs/.htaccess': '2' });
    const next = await laptop.deploy();
    assert.deepEqual(next.dangers, []);
    assert.equal(next.isChanged, pattern.includes('!.htaccess'));
    assert.equal(volume.files()['logs/a.log'], 'real');
  });
}

longTest('[CHG33] a new mount asks only if the service loses a file by it', async (t) => {
  const { laptop, volume } = await openSentLab(t);
  laptop.write({ 'empty/.gitkeep': '', 'same/a': '1', 'logs/.htaccess': '1', 'cache/a': '1' });
  await laptop.deploy();
  const mounts = ['./app:/app', './app/empty:/app/empty:ro', './app/same:/app/same:ro'];
  const dangersWith = async (...more: string[]) => {
    laptop.write(composeWith({ shop_web: [...mounts, ...more] }));
    return (await laptop.deploy()).dangers.join();
  };
  assert.equal(await dangersWith(), '');
  assert.match(await dangersWith('other:/app/logs:ro'), /hides \.\/app\/logs\/\.htaccess\. /);
  volume.write({ 'cache/b': 'real' });
  assert.match(await dangersWith('other:/app/cache:ro'), HIDES_WRITES);
  // The question has not made the path production's.
  laptop.write({ 'cache/a': '2' });
  await dangersWith();
  assert.equal(volume.files()['cache/a'], '2');
});

longTest(
  '[REM26] a deleted held-back file is dangerous, unlike one that a checkout never had',
  async (t) => {
    const { laptop, volume, clone } = await openSentLab(t);
    laptop.write({ '../.gitignore': 'plugins', main: '1', 'plugins/a': '1', 'plugins/old': '1' });
    laptop.commit();
    await laptop.deploy();
    volume.write({ 'plugins/cache': 'real' });
    const other = clone();
    assert.deepEqual((await other.deploy()).dangers, []);
    for (const each of [other, laptop]) {
      each.write({ 'plugins/new': '1' });
      assert.deepEqual((await each.deploy()).dangers, []);
    }
    laptop.remove('plugins/old');
    assert.match((await laptop.deploy()).dangers.join(), /changes to \.\/app\/plugins\/old, /);
  },
);

longTest(
  "[REM20] a rollback to a clone's release restores the ignored files that ran with it",
  async (t) => {
    const { laptop, clone, volume, rollback } = await openSentLab(t);
    laptop.write({ '../.gitignore': '.env\ndist\n', 'only/.env': 'good', 'dist/a': 'old' });
    laptop.commit();
    await laptop.deploy();
    for (const [page, built] of [{ 'dist/a': 'good' }, {}, {}].entries()) {
      laptop.write({ page: String(page) });
      laptop.commit();
      const ci = clone();
      ci.write(built);
      await ci.deploy();
    }
    laptop.write({ 'dist/a': 'good' });
    assert.equal((await laptop.deploy()).isChanged, false);
    laptop.write({ 'only/.env': 'bad', 'dist/a': 'bad', 'new/.env': '1' });
    await laptop.deploy();
    await volume.move();
    assert.deepEqual((await rollback()).dangers, []);
    assert.deepEqual(volume.files(), {
      page: '2',
      'only/.env': 'good',
      'dist/a': 'good',
    });
  },
);

test('[CHG30] a rollback that cannot undo an ignored path is dangerous', async (t) => {
  const { laptop, state, rollback } = await openSentLab(t);
  state.isLeaderOlder = true;
  laptop.write({ page: '1' });
  await laptop.deploy();
  state.isLeaderOlder = false;
  laptop.write({ '../.gitignore': '.env\n', '.env': 'bad' });
  laptop.commit();
  await laptop.deploy();
  assert.match((await rollback()).dangers.join(), /does not undo changes to \.\/app\/\.env:/);
});

longTest(
  "[SENT8] a copy of the project without Git leaves what is known to be production's",
  async (t) => {
    const { laptop, volume } = await openSentLab(t);
    laptop.write({ '../.gitignore': 'data\n', 'data/orders': '1' });
    laptop.commit();
    await laptop.deploy();
    volume.write({ 'data/orders': 'real' });
    laptop.remove('../.git');
    laptop.write({ 'data/orders': 'test', page: '1' });
    assert.match((await laptop.deploy()).text, /hold back/);
    assert.deepEqual(volume.files(), { 'data/orders': 'real', page: '1' });
  },
);

test('[SENT14] a written file outlasts its deletion from the project, and the rollback of that', async (t) => {
  const { laptop, volume, rollback } = await openSentLab(t);
  laptop.write({ a: '1' });
  await laptop.deploy();
  volume.write({ a: 'real' });
  laptop.remove('a');
  await laptop.deploy();
  assert.deepEqual([(await rollback()).dangers, volume.files()], [[], { a: 'real' }]);
});

const filled = (files: Files, end: string): Files =>
  Object.fromEntries(Object.entries(files).map(([path, text]) => [path, text + end]));

test("[REM27] a new ignored file is held back beside a container's ignored file", async (t) => {
  const { laptop, clone, volume } = await openSentLab(t);
  laptop.write({ '../.gitignore': '*.yaml\ndist\n', 'sent.yaml': '1', 'lib/a': '1' });
  laptop.commit();
  await laptop.deploy();
  const written = { 'owner.yaml': 'real', 'lib/cache': 'not ignored' };
  volume.write(written);
  laptop.write({ 'lib/a': '2' });
  laptop.commit();
  await clone().deploy();
  const following = { 'sent.yaml': '2', 'dist/a': '2', 'lib/new.yaml': '2', 'lib/a': '2' };
  laptop.write({ ...following, 'test.yaml': 'test' });
  const { text, dangers } = await laptop.deploy();
  assert.match(text, /hold back.*: \.\/app\/test\.yaml\n/);
  assert.match(dangers.join(), /do not get \.\/app\/test\.yaml.*git add --force/);
  assert.equal((await laptop.deploy()).isChanged, false);
  assert.deepEqual(volume.files(), { ...written, ...following });
});

longTest(
  "[REM26] [REM27] a file that both sides have written is dangerous, unless it is a database, a state file or Python's cache",
  async (t) => {
    const { laptop, volume } = await openSentLab(t);
    const exempt = {
      'db.sqlite3': SQLITE,
      'state.json': '',
      'data/users.json': '{}\n',
      'data/acme.json': '{"a":1}',
      '__pycache__/a.pyc': '1',
    };
    const others = { 'app.log': '1', 'data/orders': '1', 'settings.yml': '1' };
    const ignores = '*.log\n*.sqlite3\nsettings.yml\nstate.json\ndata\n__pycache__\n';
    laptop.write({ '../.gitignore': ignores, a: '1', ...exempt, ...others });
    laptop.commit();
    await laptop.deploy();
    const written = filled({ ...exempt, ...others, 'new.log': '' }, 'real');
    volume.write(written);
    laptop.write({ a: '2', ...filled(exempt, 'test') });
    assert.deepEqual((await laptop.deploy()).dangers, []);
    laptop.write(filled({ ...others, 'new.log': '' }, 'test'));
    const named = (await laptop.deploy()).dangers.map(
      (text) => /changes to \.\/app\/(\S+),/.exec(text)?.[1] ?? text,
    );
    assert.deepEqual(named.toSorted(), ['app.log', 'data/orders', 'new.log', 'settings.yml']);
    assert.deepEqual(volume.files(), { ...written, a: '2' });
  },
);

test('[REM33] a repository without commits deploys, and one that Git cannot read does not', async (t) => {
  const { laptop } = await openSentLab(t);
  laptop.write({ a: '1' });
  laptop.git('init');
  assert.deepEqual((await laptop.deploy()).dangers, []);
  laptop.write({ '../.git/config': '[' });
  await assert.rejects(laptop.deploy(), /cannot read the Git repository .*config/);
});

test('[CHG31] LFS pointers and a sparse checkout are dangerous only in what is sent', async (t) => {
  const { laptop } = await openSentLab(t);
  const pointer = 'version https://git-lfs.github.com/spec/v1\n';
  laptop.write({ 'a.png': 'image', 'about.txt': pointer, 'css/a': '1' });
  laptop.write({ '../b.png': pointer, '../docs/a': '1' });
  laptop.commit();
  laptop.git('update-index', '--skip-worktree', 'docs/a', 'app/css/a');
  laptop.write({ '../.gitattributes': '*.png filter=lfs\n' });
  laptop.remove('../docs');
  assert.deepEqual((await laptop.deploy()).dangers, []);
  laptop.write({ 'a.png': pointer });
  laptop.remove('css');
  assert.match(
    (await laptop.deploy()).dangers.join(),
    /LFS.*: a\.png\. .*sparse checkout: css\/a\. /,
  );
});

test('[CHG16] a clone without its submodule is dangerous', async (t) => {
  const { laptop, clone } = await openSentLab(t);
  laptop.write({ 'theme/css/a': '1' });
  for (const words of ['init', 'add .', 'commit --no-gpg-sign -m theme'])
    laptop.git('-C', 'app/theme', ...words.split(' '));
  laptop.commit();
  await laptop.deploy();
  assert.match((await clone().deploy()).dangers.join(), /checkout lacks: .*theme\/css\/a/);
});

test('[CHG31] an initialized submodule that is empty is dangerous', async (t) => {
  const { laptop } = await openSentLab(t);
  laptop.write({ page: '1', 'theme/css/a': '1' });
  for (const words of ['init', 'add .', 'commit --no-gpg-sign -m theme'])
    laptop.git('-C', 'app/theme', ...words.split(' '));
  laptop.commit();
  laptop.write({ '../.gitmodules': '[submodule "theme"]\npath = app/theme\nurl = ../theme\n' });
  laptop.git('submodule', 'init');
  assert.deepEqual((await laptop.deploy()).dangers, []);
  // This is what "git worktree add" leaves.
  laptop.remove('theme');
  fs.mkdirSync(laptop.at('theme'));
  assert.match((await laptop.deploy()).dangers.join(), /\.\/app has empty submodules: theme\. /);
});

longTest("[SENT8] a rollback to a release of version 0.3 leaves production's data", async (t) => {
  const { laptop, volume, state, rollback } = await openSentLab(t);
  state.isLeaderOlder = true;
  for (const text of ['1', '2']) {
    laptop.write({ page: text, 'data/orders': text });
    await laptop.deploy();
  }
  state.isLeaderOlder = false;
  volume.write({ 'data/orders': 'real' });
  laptop.write({ '../.gitignore': 'data\n' });
  laptop.commit();
  await laptop.deploy();
  assert.deepEqual((await rollback()).dangers, []);
  assert.deepEqual(volume.files(), { page: '1', 'data/orders': 'real' });
});

test('[SENT15] a deploy names the files that stay in a build, and a rollback deletes only later ones', async (t) => {
  const { laptop, volume, rollback } = await openSentLab(t);
  laptop.write({ '../.gitignore': 'dist\ndata\n', 'dist/a': '1', 'dist/old': '1' });
  laptop.commit();
  await laptop.deploy();
  laptop.remove('dist/old');
  for (const version of ['1', '2', '3']) {
    laptop.write({ 'dist/a': version });
    assert.match((await laptop.deploy()).text, /keep dist\/old: /);
  }
  laptop.write({ 'dist/plugins/crash': '1', 'data/seed': '1' });
  await laptop.deploy();
  volume.write({ 'data/order': 'real' });
  await volume.move();
  const { text, dangers } = await rollback();
  assert.match(text, /delete dist\/plugins, dist\/plugins\/crash\n.*keep dist\/old: /s);
  assert.deepEqual(dangers, []);
  assert.deepEqual(volume.files(), {
    'dist/a': '3',
    'dist/old': '1',
    'data/seed': '1',
    'data/order': 'real',
  });
  await rollback();
  assert.equal(volume.files()['dist/plugins/crash'], '1');
});

longTest(
  '[SENT15] a rollback to a release of version 0.3 deletes what a later deploy added to its build',
  async (t) => {
    const { laptop, volume, state, rollback } = await openSentLab(t);
    state.isLeaderOlder = true;
    laptop.write({ 'dist/a': '1', 'media/.gitkeep': '' });
    await laptop.deploy();
    state.isLeaderOlder = false;
    laptop.write({
      '../.gitignore': 'dist\napp/media/*\n!.gitkeep\n',
      'dist/crash': '1',
      'media/a': '1',
    });
    laptop.commit();
    await laptop.deploy();
    assert.match((await rollback()).text, /delete dist\/crash/);
    assert.deepEqual(volume.files(), { 'dist/a': '1', 'media/.gitkeep': '', 'media/a': '1' });
  },
);

longTest(
  '[SENT15] a deploy from a machine whose clock is behind deletes no ignored file',
  async (t) => {
    const { laptop, volume } = await openSentLab(t);
    laptop.write({ '../.gitignore': 'media\n', 'media/a': '1', 'media/b': '1' });
    laptop.commit();
    await laptop.deploy();
    t.mock.timers.enable({ apis: ['Date'], now: Date.now() - 86_400_000 });
    laptop.remove('media/b');
    for (const version of ['2', '3']) {
      laptop.write({ 'media/a': version });
      await laptop.deploy();
    }
    assert.deepEqual(volume.files(), { 'media/a': '3', 'media/b': '1' });
  },
);

test('[CHG29] without Git, a deletion is dangerous once containers write to the directory', async (t) => {
  const { laptop, volume } = await openSentLab(t);
  laptop.write({ a: '1', b: '1', c: '1' });
  await laptop.deploy();
  laptop.remove('a');
  const { text, dangers } = await laptop.deploy();
  assert.deepEqual([/delete .*/.exec(text)?.[0], dangers], ['delete a', []]);
  volume.write({ upload: 'real' });
  laptop.remove('b');
  assert.match((await laptop.deploy()).dangers.join(), /this machine lacks: b\./);
});

test("[CHG15] [SENT13] [SENT9] replacing a container's file is dangerous, and a rollback brings it back after a move", async (t) => {
  const { laptop, volume, rollback } = await openSentLab(t);
  laptop.write({ a: '1' });
  await laptop.deploy();
  const real = { a: 'real', 'new/b': 'real', 'tree/c': 'real' };
  volume.write(real);
  fs.chmodSync(laptop.at('a'), 0o600);
  assert.deepEqual((await laptop.deploy()).dangers, []);
  laptop.write({ a: '2', 'new/b': '2', tree: '2' });
  assert.match((await laptop.deploy()).dangers.join(), /has written: a, new\/b, tree\./);
  await volume.move();
  assert.match((await rollback()).text, /bring back a container's version of a, new\/b, tree/);
  assert.deepEqual(volume.files(), real);
  assert.match((await rollback()).dangers.join(), /has written: a, new\/b, tree\./);
});

test("[SENT38] a rollback fails while a container's version has not returned", async (t) => {
  const { laptop, volume, rollback, requireFilesBack, state } = await openSentLab(t);
  laptop.write({ a: '1' });
  await laptop.deploy();
  volume.write({ a: 'real' });
  laptop.write({ a: '2' });
  await laptop.deploy();
  await requireFilesBack();
  state.skipsFiles = true;
  await rollback();
  await assert.rejects(requireFilesBack(), /versions of a are still in .*service restart shop_web/);
  state.skipsFiles = false;
  await volume.move();
  await requireFilesBack();
  assert.deepEqual(volume.files(), { a: 'real' });
});

test('[REM28] [CHG15] a change that no node can check is dangerous, and new ignored files wait', async (t) => {
  const { laptop, volume, state } = await openSentLab(t);
  laptop.write({ '../.gitignore': 'data\n', a: '1' });
  laptop.commit();
  await laptop.deploy();
  state.isNodeDown = true;
  assert.deepEqual((await laptop.deploy()).dangers, []);
  laptop.write({ 'data/test': '1' });
  assert.match((await laptop.deploy()).dangers.join(), /do not get .*\.\/app\/data: cannot check/);
  laptop.write({ a: '2' });
  assert.match((await laptop.deploy()).dangers.join(), /cannot check .* on n1, the node is not/);
  assert.deepEqual(volume.files(), { a: '2' });
});

test(
  "[SENT10] older data gets today's source, and keeps what containers have replaced or moved",
  AS_ROOT,
  async (t) => {
    const { laptop, volume } = await openSentLab(t);
    laptop.write({ a: '1', gone: '1', flows: '1', inbox: '1' });
    await laptop.deploy();
    volume.remove('flows');
    volume.write({ flows: 'real' });
    fs.renameSync(volume.at('inbox'), volume.at('done'));
    const restore = volume.backUp();
    await volume.move();
    assert.deepEqual(fs.readdirSync(volume.at('')), ['a', 'done', 'flows', 'gone']);
    for (const path of ['gone', 'inbox']) laptop.remove(path);
    laptop.write({ a: '2', added: '2' });
    await laptop.deploy();
    await restore();
    assert.deepEqual(volume.files(), { a: '2', added: '2', done: '1', flows: 'real' });
  },
);

test('[REM13] a local database is skipped with its journal, unless Git tracks it', async (t) => {
  const { laptop, volume } = await openSentLab(t);
  const source = { 'cities.db': SQLITE, 'pg/init.sql': '1', 'settings.yml': '1' };
  laptop.write(source);
  laptop.commit();
  laptop.write({ 'dev.db': SQLITE, 'dev.db-wal': '1', 'pg/PG_VERSION': '18', 'pg/base/1': '1' });
  assert.match(
    (await laptop.deploy()).text,
    /skip \.\/app\/dev\.db, .*SQLite.*\n.*skip \.\/app\/pg: .*Postgres/,
  );
  assert.deepEqual(volume.files(), source);
});

test(
  '[REM18] modes and owners arrive, also later, and a clone does not undo them',
  AS_ROOT,
  async (t) => {
    const { laptop, clone, volume } = await openSentLab(t);
    laptop.write({ 'cache/.gitkeep': '', 'logs/.gitkeep': '' });
    fs.chownSync(laptop.at('cache'), 0, 33);
    fs.chmodSync(laptop.at('cache'), 0o2775);
    await laptop.deploy();
    fs.chownSync(laptop.at('logs'), 70, 70);
    await laptop.deploy();
    laptop.write({ page: '1' });
    laptop.commit();
    assert.ok((await clone().deploy()).isChanged);
    const stats = ['cache', 'logs'].map((path) => fs.statSync(volume.at(path)));
    assert.deepEqual(
      stats.map(({ uid, gid, mode }) => `${uid}:${gid} ${(mode & 0o7777).toString(8)}`),
      ['0:33 2775', '70:70 755'],
    );
  },
);

test('[REM19] a deploy stores only the parts around a change, also inside a large file', async (t) => {
  const { laptop, volume, secrets } = await openSentLab(t);
  const noise = createHash('shake256', { outputLength: 8 << 20 }).digest();
  laptop.write({ index: '1', large: noise });
  await laptop.deploy();
  const inserted = Buffer.concat([
    noise.subarray(0, 1e6),
    Buffer.from('line\n'),
    noise.subarray(1e6),
  ]);
  for (const change of [{ index: '1\n2' }, { large: inserted }]) {
    const before = secrets();
    laptop.write(change);
    await laptop.deploy();
    const added = [...secrets()].flatMap(([id, data]) => (before.has(id) ? [] : [data]));
    assert.equal(added.length, 2);
    assert.equal((await laptop.deploy()).isChanged, false);
  }
  assert.ok(inserted.equals(fs.readFileSync(volume.at('large'))));
});

test("[CHG33] a new mount of a file that hides production's version is dangerous, once", async (t) => {
  const { laptop, volume } = await openSentLab(t);
  laptop.write({ '../.gitignore': 'data\n', 'data/users': 'test', 'data/settings': '1' });
  laptop.commit();
  await laptop.deploy();
  volume.write({ 'data/users': 'real' });
  const volumes =
    '["./app:/app", "./app/data/users:/app/data/users", "./app/data/settings:/app/data/settings"]';
  laptop.write({ '../compose.yaml': `services: { web: { image: a, volumes: ${volumes} } }` });
  const { dangers } = await laptop.deploy();
  assert.match(
    dangers.join('\n'),
    /^service shop_web gets \.\/app\/data\/users from this machine.*$/,
  );
  assert.deepEqual((await laptop.deploy()).dangers, []);
  assert.equal(volume.files()['data/users'], 'real');
});

const clusterFile = (key: string): string =>
  `servers: { "ssh://a.test": { role: manager } }\nalerts: { team: { url: { file: ${key} } } }`;

const KEY_SENDERS = ['a clone', 'a copy without Git', 'the laptop', 'a laptop that has moved it'];

for (const from of KEY_SENDERS.slice(0, RUNS_LONG ? undefined : 2)) {
  test(`[KEYF4] [KEYF5] a deploy from ${from} deletes a key that was sent as an ignored file`, async (t) => {
    const { laptop, clone, volume } = await openSentLab(t);
    laptop.write({ '../.gitignore': 'local/\n', 'local/key': 'hush', 'local/a': '1', page: '1' });
    laptop.commit();
    await laptop.deploy();
    volume.write({ 'local/upload': 'real' });
    const isMoved = from.includes('moved');
    if (isMoved) fs.renameSync(laptop.at('local/key'), laptop.at('../../key'));
    laptop.write({ '../cluster.yaml': clusterFile(isMoved ? '../key' : 'app/local/key') });
    laptop.commit();
    if (from.includes('Git')) laptop.remove('../.git');
    const checkout = from === 'a clone' ? clone() : laptop;
    const { text, dangers } = await checkout.deploy();
    assert.match(text, /sent \.\/app with the secrets in local\/key\. Rotate[^]*delete local\/key/);
    assert.doesNotMatch(text, /may keep/);
    assert.deepEqual(dangers, []);
    assert.deepEqual(volume.files(), { 'local/a': '1', 'local/upload': 'real', page: '1' });
    const again = await checkout.deploy();
    assert.deepEqual([again.isChanged, again.text.includes('Rotate')], [false, false]);
  });
}

for (const hasGit of RUNS_LONG ? [true, false] : [true]) {
  test(`[KEYF7] a rollback brings no key back, but a later deploy can, ${hasGit ? 'with' : 'without'} Git`, async (t) => {
    const { laptop, volume, rollback } = await openSentLab(t);
    laptop.write({ '../.gitignore': 'key\n', key: 'hush', page: '1' });
    if (hasGit) laptop.commit();
    await laptop.deploy();
    laptop.write({ '../cluster.yaml': clusterFile('app/key'), page: '2' });
    await laptop.deploy();
    await volume.move();
    await rollback();
    assert.deepEqual(volume.files(), { page: '1' });
    assert.match((await laptop.deploy()).text, /Rotate[^]*leave out the secrets in key/);
    assert.deepEqual(volume.files(), { page: '2' });
    laptop.remove('../cluster.yaml');
    await laptop.deploy();
    assert.deepEqual(volume.files(), { key: 'hush', page: '2' });
    volume.write({ key: 'changed' });
    laptop.write({ '../cluster.yaml': clusterFile('app/key') });
    assert.match((await laptop.deploy()).text, /volume shop_dir-app may keep key/);
    assert.equal(volume.files()['key'], 'changed');
  });
}
