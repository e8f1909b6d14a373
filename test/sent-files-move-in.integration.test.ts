/** A relative directory whose volume begins as a copy of Docker Compose's, with each kind of file on both machines. */
import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { test } from 'node:test';
import { type Checkout, type Files, openSentLab } from './support/sent-lab.ts';

const AS_ROOT = { skip: process.getuid?.() !== 0 && 'only root can change owners' };

/** The laptop's version and the server's. */
const VERSIONS = {
  same: ['both', 'both'],
  differs: ['laptop', 'server'],
  local: ['laptop', undefined],
  remote: [undefined, 'server'],
} as const;

/** Each gets a file for each of the versions. */
const SOURCE = ['@', "it's a\n$(name)/@"];
const IGNORED = ['@.env', 'data/@', '@.d/file', 'uploads/@'];
const GITIGNORE = '*.env\ndata/\n*.d\nuploads/*\n!.gitkeep\n';

const filesOf = (patterns: readonly string[], side: 0 | 1): Files =>
  Object.fromEntries(
    Object.entries(VERSIONS).flatMap(([name, versions]) => {
      const text = versions[side];
      return text === undefined ? [] : patterns.map((each) => [each.replace('@', name), text]);
    }),
  );

async function assertChangesNothing(from: Checkout): Promise<void> {
  const { isChanged, dangers, text } = await from.deploy();
  assert.deepEqual({ isChanged, dangers }, { isChanged: false, dangers: [] }, text);
}

test("[MOVE12] [MOVE16] [MOVE17] a move sends what Git tracks, the rest is the server's, and later deploys are ordinary", async (t) => {
  const { laptop, server, volume, clone, rollback } = await openSentLab(t);
  const source = { ...filesOf(SOURCE, 0), '.gitignore': GITIGNORE, 'uploads/.gitkeep': '' };
  const original = filesOf([...SOURCE, ...IGNORED], 1);
  laptop.write({ ...source, ...filesOf(IGNORED, 0) });
  server.write(original);
  for (const each of [laptop, server]) fs.symlinkSync('same', each.at('link'));
  laptop.commit();
  const { dangers } = await laptop.moveIn();
  assert.match(
    dangers.join(),
    /^\S+ replaces files that differ on the server: differs, [^,]+\/differs\. /,
  );
  assert.deepEqual([volume.files(), server.files()], [{ ...original, ...source }, original]);
  for (const from of [laptop, clone(), laptop]) await assertChangesNothing(from);

  for (const text of ['2', '3', '4']) {
    laptop.write({ same: text, differs: text, 'data/new': text });
    assert.deepEqual((await laptop.deploy()).dangers, []);
    assert.deepEqual(volume.files(), { ...original, ...source, same: text, differs: text });
  }
  await rollback();
  assert.deepEqual(volume.files(), { ...original, ...source, same: '3', differs: '3' });
  laptop.write({ 'same.d/file': 'a new build' });
  assert.match((await laptop.deploy()).dangers.join(), /not get your changes to \S+same\.d\/file/);
  assert.equal(volume.files()['same.d/file'], 'both');
});

test('[MOVE12] [MOVE16] an ignored directory stays as it is on the server, even if that is empty', async (t) => {
  for (const original of [{}, { table: 'server' }]) {
    const { laptop, server, volume } = await openSentLab(t);
    laptop.write({ '../.gitignore': 'app\n', table: 'laptop', wal9: 'laptop' });
    laptop.commit();
    fs.mkdirSync(server.at(''));
    server.write(original);
    assert.deepEqual((await laptop.moveIn()).dangers, []);
    await assertChangesNothing(laptop);
    assert.deepEqual(volume.files(), original);
    assert.deepEqual(fs.readdirSync(volume.at('')), Object.keys(original));
  }
});

for (const hasGit of [false, true]) {
  test(`[MOVE18] ${hasGit ? 'an untracked file' : 'without Git, a file'} must be as on the server`, async (t) => {
    const { laptop, server, volume, clone } = await openSentLab(t);
    laptop.write({ page: 'both' });
    if (hasGit) laptop.commit();
    laptop.write(filesOf(['@'], 0));
    server.write({ page: 'both', ...filesOf(['@'], 1) });
    await assert.rejects(laptop.moveIn(), /may be data of this machine.*: differs, local\n/);
    for (const path of ['differs', 'local']) laptop.remove(path);
    const { dangers } = await laptop.moveIn(() => server.write({ page: 'a late write' }));
    assert.deepEqual([dangers, volume.files()], [[], server.files()]);
    await assertChangesNothing(laptop);
    if (hasGit) await clone().deploy();
    assert.deepEqual(volume.files(), server.files());
  });
}

test("[MOVE18] a tracked database does not replace the server's", async (t) => {
  const { laptop, server } = await openSentLab(t);
  laptop.write({ 'app.db': 'SQLite format 3\0laptop' });
  server.write({ 'app.db': 'SQLite format 3\0server' });
  laptop.commit();
  await assert.rejects(laptop.moveIn(), /may be data of this machine.*: app\.db\n/);
});

test('[MOVE6] sent files leave the owners and modes of the copy', AS_ROOT, async (t) => {
  const { laptop, server, volume } = await openSentLab(t);
  laptop.write({ same: 'both', differs: 'laptop' });
  server.write({ same: 'both', differs: 'server' });
  laptop.commit();
  fs.chownSync(server.at('differs'), 70, 71);
  fs.chmodSync(server.at('same'), 0o666);
  await laptop.moveIn();
  const { uid, gid } = fs.statSync(volume.at('differs'));
  assert.deepEqual([uid, gid, fs.statSync(volume.at('same')).mode & 0o777], [70, 71, 0o666]);
});

const READ_ONLY = {
  '../compose.yaml': 'services: { web: { image: a, volumes: ["./app:/app:ro"] } }',
};

test("[MOVE20] a read-only directory needs the server's untracked files, and tracked ones are a question", async (t) => {
  const { laptop, server } = await openSentLab(t);
  laptop.write(READ_ONLY);
  server.write({ ...filesOf([...SOURCE, '@.env'], 1), old: 'server', '.git/HEAD': 'server' });
  await assert.rejects(laptop.moveIn(), /would lose files.*: differs, differs\.env, /);
  laptop.write({ ...filesOf([...SOURCE, '@.env'], 0), '../.gitignore': GITIGNORE, old: 'laptop' });
  laptop.commit();
  laptop.remove('old');
  laptop.commit();
  await assert.rejects(
    laptop.moveIn(),
    /: differs\.env, [^,]+\/remote, remote, remote\.env\n  Mount that absolute/,
  );
  for (const each of [...SOURCE, '@.env']) server.remove(each.replace('@', 'remote'));
  for (const each of [laptop, server]) each.remove("it's a\n$(name)");
  laptop.write({ 'differs.env': 'server' });
  assert.match((await laptop.moveIn()).dangers.join(), /differ on the server: differs, old\. /);
});

test("[MOVE20] an ignored read-only file must be the server's", async (t) => {
  const { laptop, server } = await openSentLab(t);
  laptop.write({ ...READ_ONLY, '../.gitignore': 'app\n', '': 'laptop' });
  laptop.commit();
  server.write({ '': 'server' });
  await assert.rejects(laptop.moveIn(), /would lose files.*: \.\/app\n/);
  laptop.write({ '': 'server' });
  assert.deepEqual((await laptop.moveIn()).dangers, []);
});

for (const isMoved of [true, false]) {
  test(`[REM34] without Git, a local run stays out of a directory that ${isMoved ? 'a move' : 'a container'} has filled`, async (t) => {
    const { laptop, server, volume } = await openSentLab(t);
    if (!isMoved) await laptop.deploy();
    (isMoved ? server : volume).write({ table: 'server' });
    if (isMoved) await laptop.moveIn();
    for (const path of ['wal9', 'table']) {
      laptop.write({ [path]: 'laptop' });
      const { isChanged, dangers } = await laptop.deploy();
      assert.match(dangers.join(), /do not get the files in \.\/app, because containers/);
      assert.deepEqual([isChanged, volume.files()], [false, { table: 'server' }]);
    }
    laptop.remove('table');
    laptop.commit();
    await laptop.deploy();
    assert.deepEqual(volume.files(), { table: 'server', wal9: 'laptop' });
  });
}

test('[REM34] without Git, source that was sent before is sent again when its mount returns', async (t) => {
  const { laptop, volume } = await openSentLab(t);
  const file = fs.readFileSync(laptop.at('../compose.yaml'));
  laptop.write({ code: '1' });
  await laptop.deploy();
  volume.write({ cache: 'server' });
  laptop.write({ '../compose.yaml': 'services: { web: { image: a } }' });
  await laptop.deploy();
  laptop.write({ '../compose.yaml': file, code: '2' });
  assert.deepEqual((await laptop.deploy()).dangers, []);
  assert.deepEqual(volume.files(), { code: '2', cache: 'server' });
});
