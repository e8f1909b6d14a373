/** Copies equal their source with every version of rsync, and a wrong copy is refused. The tests share `PATH`, so they run one by one. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { describe, test, type TestContext } from 'node:test';
import { longTest, RUNS_LONG } from '../../../test/support/long.ts';
import { OLD_RSYNCS } from '../../../test/support/rsync-versions.ts';
import { TEST_SEED } from '../../../test/support/seed.ts';
import { Random } from '../../shared/kit/random.ts';
import { TransferKind } from '../../shared/wire/gen/volume_jobs.ts';
import { CopyReader } from './copy-reader.ts';
import { hashPieces, type Piece } from './hashes.ts';
import { whyNoDisk } from './testing/fake-engine.ts';
import {
  jobOf,
  jobsOf,
  settle,
  startNode,
  transfer,
  twoNodes,
} from '../../../test/support/volume-nodes.ts';
import { RandomWriter } from './testing/random-writer.ts';
import { describeTree, shell, whyNoCopies } from './testing/trees.ts';

const { LIVE, FINAL, CAPTURE, DIRECTORY } = TransferKind;
const PATH = process.env['PATH'];

/** Until the test ends, `rsync` is this script. Returns a function that replaces the script. */
function useRsync(t: TestContext, script: string): (next: string) => void {
  const directory = mkdtempSync(join(tmpdir(), 'skein-rsync-'));
  const write = (text: string): void =>
    writeFileSync(join(directory, 'rsync'), `#!/bin/bash\nPATH='${PATH}'\n${text}\n`, {
      mode: 0o755,
    });
  write(script);
  process.env['PATH'] = `${directory}:${PATH}`;
  t.after(() => {
    process.env['PATH'] = PATH;
    rmSync(directory, { recursive: true });
  });
  return write;
}

/** conda-forge builds rsync without ACLs, which the distributions' builds have. */
function useVersion(t: TestContext, program: string): void {
  const hasAcls = !execFileSync(program, ['--version'], { encoding: 'utf8' }).includes('no ACLs');
  useRsync(t, `exec ${program} "${hasAcls ? '$@' : '${@/#-aHAX/-aHX}'}"`);
}

/** An rsync that reports success, and runs the command after each run as a client. */
const damaging = (command: string): string =>
  `rsync "$@" || exit; case $1 in --server | --version) ;; *) ${command} ;; esac; exit 0`;

/** Keeps the size and the modification time. */
const flip = (file: string): string =>
  `if [ -f ${file} ]; then was=$(stat -c %y ${file}); printf X | dd of=${file} bs=1 seek=70000 conv=notrunc status=none; touch -d "$was" ${file}; fi`;

async function errorOf(...args: Parameters<typeof jobsOf>): Promise<string> {
  const [from, to] = args;
  const { send, receive } = jobsOf(...args);
  to.list(receive);
  return (await from.run(send)).error;
}

const oldRsync = (version: string): string =>
  join(OLD_RSYNCS.find((each) => each.version === version)?.directory ?? '', 'rsync');

/** The random files have holes of every size, and rsync makes holes of zeros too. */
const exact = (tree: string): string => tree.replaceAll(/^sparse \.\/[abc]\/.*\n/gm, '');

const SETUPS = [
  { version: '3.2.3', type: 'btrfs' },
  { version: '3.2.7', type: 'ext4' },
  { version: undefined, type: 'xfs' },
] as const;

describe('verified copies', { skip: whyNoCopies() }, () => {
  for (const { version, type } of SETUPS) {
    if (!RUNS_LONG && type !== 'ext4') continue;
    const program = version === undefined ? 'rsync' : oldRsync(version);
    const isMissing = version !== undefined && !existsSync(program);
    const skip = whyNoDisk(type) || (isMissing && `needs rsync ${version}`);
    const title = `rsync ${version ?? 'of the host'} on ${type}, seed ${TEST_SEED}`;
    test(
      `[VND1] [VND11] copies and a move equal a source that changes at random: ${title}`,
      { skip },
      async (t) => {
        useVersion(t, program);
        const [a, b] = await Promise.all([startNode(t, 'a', type), startNode(t, 'b')]);
        const { path } = await a.engine.create('data');
        const copy = b.engine.pathOf('data.skein-x');
        const writer = new RandomWriter(path, new Random(TEST_SEED));
        shell(path, 'head -c 100000 /dev/urandom | tee zeroed >image; truncate -s 24M image');
        shell(path, 'mkdir run; mknod run/whiteout c 0 0');
        const socket = createServer().listen(join(path, 'run/socket'));
        t.after(() => socket.close());
        a.engine.run('db', 'data');
        await settle();
        using _ = setInterval(() => {
          if (a.engine.containers.get('db')?.isPaused === false) writer.oneChange();
        }, 100);
        let expected = '';
        a.engine.onCall = (call) => {
          if (call === 'pause db') writer.everyChange();
          if (call === 'pause db') expected = describeTree(path);
        };
        for (const round of RUNS_LONG ? [1, 2] : [1]) {
          await transfer(a, b, CAPTURE);
          assert.equal(exact(describeTree(copy)), exact(expected), `copy ${round}`);
        }
        await transfer(a, b, LIVE);
        writer.everyChange();
        shell(
          path,
          'truncate -s 48M image; dd if=/dev/zero of=zeroed bs=50000 seek=1 count=1 status=none',
        );
        await a.engine.stop('db');
        await transfer(a, b, FINAL);
        assert.equal(exact(describeTree(copy)), exact(describeTree(path)));
        assert.match(describeTree(copy), /^sparse \.\/image$/m);
      },
    );
  }

  test('[VND11] a transfer of any kind is refused if rsync changes one byte, and the next one repairs it', async (t) => {
    const { a, b, path, copy } = await twoNodes(t);
    shell(path, 'mkdir db; yes | head -c 100000 >db/table; echo 1 >hot');
    await transfer(a, b, FINAL, { directory: 'good' });
    await settle();
    const setRsync = useRsync(t, damaging(flip(`${copy}/db/table`)));
    const refusal = /^the copy differs from the original in file "db\/table", and is not used/;
    for (const kind of [LIVE, FINAL, CAPTURE]) assert.match(await errorOf(a, b, kind), refusal);
    assert.match(await errorOf(a, b, CAPTURE, { noPause: true }), refusal);
    const swapped = await b.run(jobOf({ case: 'swap', value: {} }, { asideDirectory: 'old' }));
    assert.match(swapped.error, /is missing or incomplete/);
    assert.equal(describeTree(b.engine.pathOf('data.skein-good')), describeTree(path));
    setRsync(damaging(flip(`${a.engine.pathOf('data.skein-x')}/db/table`)));
    assert.match(await errorOf(b, a, DIRECTORY, { sourceDirectory: 'good' }), refusal);

    setRsync('exec rsync "$@"');
    await transfer(a, b, LIVE);
    // The last pass has no reason to touch this file.
    setRsync(damaging(flip(`${copy}/db/table`)));
    assert.match(await errorOf(a, b, FINAL), refusal);
    for (const damage of [`rm ${copy}/hot; mkdir ${copy}/hot`, `touch ${copy}/extra`]) {
      setRsync(damaging(damage));
      assert.match(await errorOf(a, b, FINAL), /^the copy differs from the original/);
    }
    setRsync('exec rsync "$@"');
    await transfer(a, b, FINAL);
    assert.equal(describeTree(copy), describeTree(path));
  });

  longTest(
    '[VND43] a live pass that reads a hard link through a renamed directory leaves it to the next pass',
    async (t) => {
      const { a, b, path, copy } = await twoNodes(t);
      shell(path, 'mkdir a b c; echo linked >a/file; ln a/file b/file; echo others >c/file');
      shell(path, 'cp -p a/file old; touch -r old c/file');
      await settle();
      // As if "a" and "c" had been swapped after rsync listed the files and before it opened "a/file".
      const swap = `cd ${path}; mv a t; mv c a; mv t c; cat a/file >${copy}/b/file; touch -r old ${copy}/b/file`;
      useRsync(t, damaging(`[ -e ${copy}/b/file ] && mkdir ${path}/../once && { ${swap}; }`));
      await transfer(a, b, LIVE);
      await transfer(a, b, FINAL);
      assert.equal(describeTree(copy), describeTree(path));
    },
  );

  for (const type of ['ext4', 'xfs'] as const) {
    if (!RUNS_LONG && type !== 'ext4') continue;
    test(
      `[VND11] a capture on ${type} fails if rsync changes one byte in the pause`,
      { skip: whyNoDisk(type) },
      async (t) => {
        const [a, b] = await Promise.all([startNode(t, 'a', type), startNode(t, 'b')]);
        const { path } = await a.engine.create('data');
        shell(path, 'yes | head -c 100000 | tee hot >cold');
        await settle();
        a.engine.run('db', 'data');
        const setRsync = useRsync(t, 'exec rsync "$@"');
        for (const name of ['cold', 'hot']) {
          a.engine.onCall = (call) => {
            const damage = flip(`${a.engine.pathOf('data.skein-capture-rec')}/${name}`);
            setRsync(call === 'pause db' ? damaging(damage) : 'exec rsync "$@"');
            shell(path, 'echo row >>hot');
          };
          assert.match(
            await errorOf(a, b, CAPTURE),
            new RegExp(`differs from the original in file "${name}"`),
          );
          assert.deepEqual(b.engine.names, []);
        }
      },
    );
  }

  test('[VND41] a move includes writes through mmap', { skip: whyNoDisk('ext4') }, async (t) => {
    // The source has its own disk, which the receiver does not flush.
    const [a, b] = await Promise.all([startNode(t, 'a', 'ext4'), startNode(t, 'b')]);
    const { path } = await a.engine.create('data');
    // SQLite writes the index of its write-ahead log through mmap.
    using database = new DatabaseSync(join(path, 'db'));
    database.exec('PRAGMA synchronous=OFF; PRAGMA journal_mode=WAL; CREATE TABLE t(a)');
    await settle();
    await transfer(a, b, LIVE);
    database.exec('INSERT INTO t VALUES (1)');
    await transfer(a, b, FINAL);
    assert.equal(describeTree(b.engine.pathOf('data.skein-x')), describeTree(path));
  });

  longTest('[VND11] the last pass hashes only what the passes before it have left', async (t) => {
    const { a, b, path } = await twoNodes(t);
    shell(path, 'mkdir db; echo 1 >db/hot; seq -f db/%0100g 1500 | xargs touch');
    await settle();
    const hash = t.mock.method(CopyReader.prototype, 'hash');
    await transfer(a, b, LIVE);
    const hashed = hash.mock.calls.flatMap((call) => call.arguments[0].map(([each]) => each));
    assert.equal(new Set(hashed).size, 1501);
    hash.mock.resetCalls();
    shell(path, 'echo 2 >db/hot');
    await transfer(a, b, FINAL);
    assert.deepEqual(
      hash.mock.calls.flatMap((call) => call.arguments[0]),
      [['./db/hot', 0]],
    );
  });

  test('[VND44] a copy that an earlier version has left unverified does not complete a job', async (t) => {
    const { a, b } = await twoNodes(t);
    const { receive } = await transfer(a, b, FINAL);
    const stateFile = join(b.engine.root, 'data.skein-x', 'skein-copy.json');
    writeFileSync(stateFile, readFileSync(stateFile, 'utf8').replace(/,?"verifiedMs":\d+/, ''));
    await b.restart();
    assert.match((await b.run(receive)).error, /^an older version of Skein made the copy/);
  });

  test('[VND3] a sender gets no hash of a file outside of the copy', async (t) => {
    const { path } = await twoNodes(t);
    shell(
      path,
      'echo secret >../outside; ln -s .. up; ln -s ../outside link; mkfifo pipe; touch own',
    );
    const reader = await CopyReader.open(path, undefined);
    const paths = ['./../outside', './up/outside', './link', './pipe', '../outside', './own'];
    const hashes = await reader.hash(
      paths.map((each) => [each, 0]),
      t.signal,
    );
    assert.deepEqual(hashes.map(Boolean), [false, false, false, false, false, true]);
  });

  test('[VND11] a hash depends on where the data is among holes, and not on how zeros are stored', async (t) => {
    const { path } = await twoNodes(t);
    shell(
      path,
      `put() { truncate -s 65M $1; printf x | dd of=$1 bs=256K seek=$2 conv=notrunc status=none; }
      put first 257; put second 258; put dense 257; dd if=/dev/zero of=dense bs=256K seek=258 count=2 status=none`,
    );
    const pieces = ['./first', './second', './dense'].map((each): Piece => [each, 1]);
    const [first, second, dense] = await hashPieces(path, pieces, t.signal);
    assert.notEqual(first, second);
    assert.equal(first, dense);
  });
});
