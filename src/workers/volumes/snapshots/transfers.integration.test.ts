/** Jobs of nodes with pools, with real btrfs in loop files. One test at a time: some replace the `btrfs` program. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { connect, createServer } from 'node:net';
import { dirname, join } from 'node:path';
import { describe, test, type TestContext } from 'node:test';
import { longTest } from '../../../../test/support/long.ts';
import { TEST_SEED } from '../../../../test/support/seed.ts';
import { until } from '../../../../test/support/until.ts';
import {
  jobOf,
  jobsOf,
  settle,
  startNode,
  transfer,
  WAIT_MS,
} from '../../../../test/support/volume-nodes.ts';
import { showSubvolume } from '../../../shared/host/pool/btrfs.ts';
import { Random } from '../../../shared/kit/random.ts';
import { type JobVolume, TransferKind } from '../../../shared/wire/gen/volume_jobs.ts';
import { VolumeStorage } from '../../../shared/wire/gen/volume_records.ts';
import { Receiver } from '../receiver.ts';
import {
  flipInStream,
  flipOnDisk,
  renameInStream,
  truncateStream,
  VICTIM,
} from '../testing/damage.ts';
import { whyNoDisk } from '../testing/fake-engine.ts';
import { RandomWriter } from '../testing/random-writer.ts';
import { describeTree, fill, shell, whyNoCopies } from '../testing/trees.ts';
import { readLine } from '../transfer-protocol.ts';
import { digestOf } from './contents.ts';
import { isUntouched } from './seal.ts';
import { PoolFullError, requirePoolSpace } from './space.ts';

const { LIVE, FINAL, CAPTURE, DIRECTORY } = TransferKind;
const pauses = (count: number): string[] =>
  Array.from({ length: count }, () => ['pause db', 'unpause db']).flat();

const MIB = 1 << 20;
/** A file this large has a block of its own. */
const WRITE_VICTIM = `{ echo ${VICTIM}; head -c 8k /dev/urandom; } 1<>rows`;

type Node = Awaited<ReturnType<typeof startNode>>;

/** The standby's two directories are `x` and `y`. */
async function twoPools(t: TestContext, bytes = 256 * MIB) {
  const [a, b] = await Promise.all([startNode(t, 'a'), startNode(t, 'b')]);
  const [home, standby] = await Promise.all([a.engine.addPool(bytes), b.engine.addPool(bytes)]);
  const { path } = await a.engine.create('data', { stack: 'shop' }, 'pool');
  for (const id of ['x', 'y']) await b.engine.create(`data.skein-${id}`, {}, 'pool');
  const copyOf = (id: string): string => b.engine.pathOf(`data.skein-${id}`);
  return {
    a,
    b,
    path,
    home,
    standby,
    copyOf,
    /** Returns the bytes that have travelled. */
    copy: async (directory: string, kind: TransferKind = CAPTURE): Promise<number> => {
      const { sent } = await transfer(a, b, kind, { directory });
      assert.equal(describeTree(copyOf(directory)), describeTree(path));
      return sent.progress?.bytes ?? 0;
    },
    /** The sender's error. The leader then cancels the receiver's job. */
    attempt: async (volume: Partial<JobVolume>, kind: TransferKind = CAPTURE): Promise<string> => {
      const { send, receive } = jobsOf(a, b, kind, volume);
      b.list(receive);
      const { error } = await a.run(send);
      b.list();
      return error;
    },
    /** What a failover would find. */
    check: async (directory: string): Promise<string> => {
      const job = jobOf({ case: 'check', value: { acceptsChanges: false } }, { directory });
      const { filled, changedIds, error } = await b.run(job);
      return error || (filled.length > 0 ? 'sound' : changedIds.length > 0 ? 'damaged' : 'gone');
    },
  };
}

const besides = (data: string, directory = 'snapshots'): string[] => {
  const path = join(dirname(data), directory);
  return fs.existsSync(path) ? fs.readdirSync(path).toSorted() : [];
};
const kindsBeside = (data: string): string[] =>
  besides(data).map((name) => name.split('+')[0] ?? '');

/** Moves the time of the last comparison in the name of the home's base. */
function makeAuditDue(data: string): void {
  const [name = ''] = besides(data).filter((each) => each.startsWith('base'));
  const pathOf = (each: string): string => join(dirname(data), 'snapshots', each);
  fs.renameSync(pathOf(name), pathOf(name.split('+').with(3, '0').join('+')));
}

/** Passes the node's streams through `change`, after the sender has hashed them. Without a result, the connection stalls. */
async function intercept(
  t: TestContext,
  node: Node,
  change: (stream: Buffer) => Buffer | undefined,
) {
  const path = join(node.engine.directory, 'volumes.sock');
  fs.renameSync(path, `${path}.real`);
  const server = createServer({ allowHalfOpen: true }, (outer) => {
    const inner = connect({ path: `${path}.real`, allowHalfOpen: true });
    for (const end of [inner, outer])
      end.on('error', () => [inner, outer].map((each) => each.destroy()));
    inner.pipe(outer);
    const relay = async (): Promise<void> => {
      const lines = [await readLine(outer), await readLine(outer), ''].join('\n');
      inner.write(lines);
      if (!lines.includes('"op":"stream"')) return void outer.pipe(inner);
      const chunks: Buffer[] = [];
      await once(outer.on('data', (chunk: Buffer) => chunks.push(chunk)).resume(), 'end');
      const stream = Buffer.concat(chunks);
      const changed = change(stream);
      if (changed === undefined) inner.write(truncateStream(stream));
      else inner.end(changed);
    };
    relay().catch((error: unknown) => outer.destroy(new Error(String(error))));
  });
  await once(server.listen(path), 'listening');
  const restore = (): void => {
    if (!server.listening) return;
    server.close();
    if (fs.existsSync(`${path}.real`)) fs.renameSync(`${path}.real`, path);
  };
  t.after(restore);
  return { [Symbol.dispose]: restore };
}

/** Runs these lines of `sh` in place of a program, which they find in `$real`. */
function replaceProgram(directory: string, name: string, lines: string): Disposable {
  const real = shell('/', `PATH=$PATH:/usr/sbin command -v ${name}`).trim();
  fs.mkdirSync(join(directory, 'bin'), { recursive: true });
  fs.writeFileSync(join(directory, 'bin', name), `#!/bin/sh\nreal=${real}\n${lines}\n`, {
    mode: 0o755,
  });
  const { PATH } = process.env;
  process.env['PATH'] = `${join(directory, 'bin')}:${PATH}`;
  return { [Symbol.dispose]: () => void (process.env['PATH'] = PATH) };
}

/** `btrfs send` produces a valid stream with a wrong byte, which both ends hash alike. */
function faultySend(directory: string): Disposable {
  const flip = `"${process.execPath}" "${join(import.meta.dirname, '../testing/damage.ts')}"`;
  return replaceProgram(
    directory,
    'btrfs',
    `[ "$2" = send ] || exec $real "$@"\n$real "$@" | ${flip} | cat`,
  );
}

describe('transfers between pools', { skip: whyNoCopies() || whyNoDisk('btrfs') }, () => {
  test('[VND30] [VND32] each copy has one pause, only changes travel, and a failover gets the newest', async (t) => {
    const { a, b, path, copy, copyOf, check } = await twoPools(t);
    fill(path);
    shell(path, 'head -c 8M /dev/urandom >table; ln own same; cp --reflink table twin');
    a.engine.run('db', 'data');
    assert.ok((await copy('x')) > 9 * MIB);
    const first = describeTree(copyOf('x'));
    shell(path, 'echo row 1<>table; cp --reflink big clone; mv one three; rm own; chmod 600 page');
    assert.ok((await copy('y')) < MIB / 8);
    assert.equal(describeTree(copyOf('x')), first);
    await Promise.all([a.restart(), b.restart()]);
    shell(path, 'echo more >>page');
    assert.ok((await copy('x')) < MIB / 8);
    assert.deepEqual([a.engine.calls, a.engine.names], [pauses(3), ['data']]);
    assert.deepEqual(kindsBeside(path), ['base']);
    assert.deepEqual(
      [besides(copyOf('x'), 'received'), besides(copyOf('y'), 'received')],
      [['base'], []],
    );

    assert.equal(await check('x'), 'sound');
    const swap = jobOf({ case: 'swap', value: {} }, { epoch: 2, asideDirectory: 'old' });
    assert.equal((await b.run(swap)).error, '');
    assert.equal(describeTree(b.engine.pathOf('data')), describeTree(path));
    assert.deepEqual((await b.engine.find('data'))?.labels, { stack: 'shop' });
    shell(b.engine.pathOf('data'), 'echo writable >page');
  });

  longTest('[VND37] no file inherits the default ACL of the root', async (t) => {
    const { path, copy } = await twoPools(t);
    shell(path, 'mkdir one; echo private >one/page; setfacl -d -m u:999:rx .');
    await copy('x');
    await copy('y', FINAL);
    shell(path, 'setfacl -k .; echo more >>one/page');
    await copy('x');
  });

  test('[VND46] a flipped byte in a stream, or its missing end, never counts', async (t) => {
    const { b, path, copy, copyOf, attempt, check } = await twoPools(t);
    shell(path, 'head -c 1M /dev/urandom >table');
    await copy('x');
    for (const [change, error] of [
      [(stream: Buffer) => flipInStream(stream, false), /crc32 mismatch/],
      [(stream: Buffer) => flipInStream(stream, true), /has not arrived as it was sent/],
      [truncateStream, /^node b has discarded the copy/],
    ] as const) {
      const before = describeTree(copyOf('x'));
      shell(path, WRITE_VICTIM);
      {
        using _ = await intercept(t, b, change);
        assert.match(await attempt({ directory: 'y' }), error);
      }
      assert.deepEqual([await check('x'), await check('y')], ['sound', 'gone']);
      assert.deepEqual([describeTree(copyOf('x')), besides(copyOf('y'), 'received')], [before, []]);
      assert.ok((await copy('x')) > MIB);
    }
  });

  test('[VND34] a flipped byte on a standby is never promoted, also in a file without checksums on its home', async (t) => {
    const { path, standby, copy, copyOf, check } = await twoPools(t);
    shell(path, 'touch rows; chattr +C rows; head -c 1M /dev/urandom >>rows; echo text >page');
    await copy('x');
    shell(copyOf('x'), 'echo T 1<>page');
    assert.equal(await check('x'), 'damaged');
    shell(path, WRITE_VICTIM);
    await copy('y');
    assert.equal(await check('y'), 'sound');
    flipOnDisk(standby.path);
    assert.equal(await check('y'), 'damaged');
    assert.ok((await copy('x')) > MIB, 'the next copy shares no block with it');
    assert.equal(await check('x'), 'sound');
  });

  longTest(
    '[VND34] a flipped byte is also found in a full pool, and in a copy that rsync has made',
    async (t) => {
      const { b, path, standby, copy, check } = await twoPools(t);
      const c = await startNode(t, 'c');
      for (const each of [path, (await c.engine.create('data')).path]) shell(each, WRITE_VICTIM);
      await copy('x');
      await transfer(c, b, CAPTURE, { directory: 'y' });
      flipOnDisk(standby.path);
      assert.equal(await check('y'), 'damaged');
      await transfer(c, b, CAPTURE, { directory: 'z', storage: VolumeStorage.POOL });
      const { bavail, bsize } = fs.statfsSync(standby.path);
      shell(standby.path, `fallocate -l ${bavail * bsize - 20 * MIB} filler; sync -f .`);
      await assert.rejects(requirePoolSpace(standby.path), PoolFullError);
      assert.deepEqual([await check('x'), await check('z')], ['damaged', 'sound']);
    },
  );

  longTest(
    `[VND32] [VND33] copies of a changing volume equal their snapshots, seed ${TEST_SEED}`,
    async (t) => {
      const { a, b, path, copy, copyOf } = await twoPools(t, 512 * MIB);
      fill(path);
      const writer = new RandomWriter(path, new Random(TEST_SEED));
      {
        using _ = setInterval(() => writer.oneChange(), 50);
        for (let round = 0; round < 10; round += 1) {
          const directory = round % 2 === 0 ? 'x' : 'y';
          await transfer(a, b, CAPTURE, { directory });
          const base = join(dirname(path), 'snapshots', besides(path)[0] ?? '', '_data');
          const digests = [base, copyOf(directory)].map((each) =>
            digestOf(each, 'normal', t.signal),
          );
          assert.equal(new Set(await Promise.all(digests)).size, 1, `copy ${round}`);
        }
        await transfer(a, b, LIVE);
      }
      await copy('x', FINAL);
    },
  );

  longTest(
    "[VND1] a new file in a subdirectory does not change the time of the copy's top directory",
    async (t) => {
      const { path, copy, copyOf, check } = await twoPools(t);
      shell(path, 'mkdir uploads');
      await copy('x');
      shell(path, 'echo new >uploads/file');
      await copy('x');
      const state = fs.readFileSync(join(dirname(copyOf('x')), 'skein-copy.json'), 'utf8');
      assert.ok(await isUntouched(copyOf('x'), JSON.parse(state).seal));
      assert.equal(await check('x'), 'sound');
    },
  );

  longTest(
    '[VND32] everything is sent if either end lacks the base, or the data was replaced',
    async (t) => {
      const { path, copy, copyOf } = await twoPools(t);
      shell(path, 'head -c 1M /dev/urandom >table');
      await copy('x');
      for (const loss of [
        'btrfs subvolume delete snapshots/base*/_data',
        `btrfs subvolume delete ${dirname(copyOf('x'))}/received/base`,
        'mv _data old; btrfs subvolume snapshot old _data',
      ]) {
        shell(dirname(path), loss);
        assert.ok((await copy('x')) > MIB, loss);
        assert.ok((await copy('x')) < MIB / 8, loss);
        assert.deepEqual(kindsBeside(path), ['base']);
      }
    },
  );

  longTest('[VND46] [VND36] an interrupted stream leaves both copies and the base', async (t) => {
    const { a, b, path, copy, copyOf, check } = await twoPools(t);
    shell(path, 'head -c 1M /dev/urandom >table');
    await copy('x');
    await copy('y');
    const before = describeTree(path);
    shell(path, WRITE_VICTIM);
    const { send, receive } = jobsOf(a, b, CAPTURE);
    {
      using _ = await intercept(t, b, () => undefined);
      b.list(receive);
      a.list(send);
      const partial = join(copyOf('x'), '../received/_data/rows');
      await until('a part has arrived', WAIT_MS, () => fs.existsSync(partial));
    }
    await b.restart();
    assert.match((await a.end(send.id)).error, /^node b: /);
    for (const id of ['x', 'y'])
      assert.deepEqual([await check(id), describeTree(copyOf(id))], ['sound', before]);
    assert.deepEqual(besides(copyOf('x'), 'received'), ['base']);
    assert.ok((await copy('x')) < MIB / 8);
  });

  longTest('[VND47] a stream reaches nothing outside its inbox', async (t) => {
    const { b, path, standby, copy, copyOf, attempt } = await twoPools(t);
    await copy('x');
    // A valid stream whose parent is another volume of the standby's pool.
    const { path: other } = await b.engine.create('other', {}, 'pool');
    shell(
      dirname(other),
      `echo private >_data/file; btrfs subvolume snapshot -r _data one; btrfs subvolume snapshot -r _data two
      btrfs -q send -p one two >${standby.path}/stream`,
    );
    using _ = await intercept(t, b, () => fs.readFileSync(join(standby.path, 'stream')));
    shell(path, 'echo new >file');
    assert.match(await attempt({ directory: 'y' }), /parent subvol is not reachable/);
    assert.deepEqual(fs.readdirSync(copyOf('y')), []);
  });

  longTest('[VND47] a path in a stream does not lead out of its inbox', async (t) => {
    const { b, path, copy, copyOf, attempt, check } = await twoPools(t);
    shell(path, 'echo old >up-up-outside');
    await copy('x');
    const outside = join(copyOf('y'), '../outside');
    fs.writeFileSync(outside, 'kept');
    shell(path, 'echo new 1<>up-up-outside');
    using _ = await intercept(t, b, (stream) =>
      renameInStream(stream, 'up-up-outside', '../../outside'),
    );
    assert.match(await attempt({ directory: 'y' }), /^node b has discarded the copy/);
    assert.deepEqual([fs.readFileSync(outside, 'utf8'), await check('y')], ['kept', 'gone']);
  });

  longTest(
    '[VND49] both ends read at idle priority for the daily comparison, and other copies hash no file',
    async (t) => {
      const { a, path, copy } = await twoPools(t);
      shell(path, 'echo row >page');
      await copy('x');
      const log = join(a.engine.directory, 'priorities');
      const note = `echo $(chrt -p $$ | grep -o 'SCHED_[A-Z]*') $(ionice) >>${log}; exec $real "$@"`;
      using _ = replaceProgram(a.engine.directory, 'b2sum', note);
      await copy('y');
      assert.ok(!fs.existsSync(log));
      makeAuditDue(path);
      await copy('x');
      const lines = await until('both ends read', WAIT_MS, () => {
        const found = fs.existsSync(log) ? fs.readFileSync(log, 'utf8').trim().split('\n') : [];
        return found.length >= 2 && found;
      });
      assert.deepEqual(lines, ['SCHED_IDLE idle', 'SCHED_IDLE idle']);
    },
  );

  longTest('[VND33] the first copy and a move compare the whole content', async (t) => {
    const { a, path, copy, attempt, check } = await twoPools(t);
    const differs = /^the copy on node b differs from the original, and is not used/;
    shell(path, WRITE_VICTIM);
    {
      using _ = faultySend(a.engine.directory);
      assert.match(await attempt({ directory: 'x' }), differs);
    }
    assert.equal(await check('x'), 'gone');
    await copy('x');
    shell(path, WRITE_VICTIM);
    {
      using _ = faultySend(a.engine.directory);
      assert.equal(await attempt({ directory: 'y' }), '');
    }
    assert.match(await attempt({ directory: 'x' }, LIVE), differs);
    assert.equal(await check('y'), 'damaged');
    await copy('x', LIVE);
    shell(path, 'echo last >page');
    assert.ok((await copy('x', FINAL)) < 4096);
    assert.equal(await check('x'), 'sound');
  });

  longTest(
    '[VND50] copies continue during the daily comparison, and a difference makes them unusable',
    async (t) => {
      const { a, b, path, home, standby, copy, copyOf, attempt, check } = await twoPools(t);
      /** Returns the error of the copy after the comparison. */
      const audit = async (): Promise<string> => {
        makeAuditDue(path);
        assert.equal(await attempt({ directory: 'y' }), '');
        await until('both ends have read their snapshot', WAIT_MS, () =>
          [path, copyOf('y')].every((each) => !kindsBeside(each).includes('audit')),
        );
        return await attempt({ directory: 'x' });
      };
      shell(path, 'head -c 1M /dev/urandom >table');
      await copy('x');
      const startMs = Date.now();
      assert.equal(await audit(), '');
      assert.ok(Number(besides(path)[0]?.split('+')[3]) >= startMs);

      shell(path, WRITE_VICTIM);
      {
        using _ = faultySend(a.engine.directory);
        assert.equal(await attempt({ directory: 'x' }), '');
      }
      assert.match(await audit(), /differs from the original/);
      assert.deepEqual([await check('x'), await check('y')], ['damaged', 'damaged']);
      const regular = await b.run(jobOf({ case: 'pull', value: { tasks: [] } }));
      assert.match(regular.error, /its copy of volume data differs from the original/);
      assert.ok((await copy('x')) > MIB);

      flipOnDisk(standby.path);
      assert.match(await audit(), /^the copy on node b has a damaged block/);
      await copy('x');
      flipOnDisk(home.path);
      assert.match(await audit(), /has a damaged block on its own node/);
      assert.equal(await check('y'), 'sound');
    },
  );

  longTest('[VND48] a copy and the final pass of a move list no directory', async (t) => {
    const { a, b, path, copy } = await twoPools(t);
    shell(path, 'mkdir files; cd files; seq 100 | xargs touch');
    await copy('x');
    await copy('y', LIVE);
    const lstat = t.mock.method(fs, 'lstatSync');
    syncBuiltinESMExports();
    t.after(() => (lstat.mock.restore(), syncBuiltinESMExports()));
    for (const [kind, directory] of [
      [FINAL, 'y'],
      [CAPTURE, 'x'],
    ] as const) {
      const { received } = await transfer(a, b, kind, { directory, bytes: 123 });
      assert.deepEqual([lstat.mock.callCount(), received.filled[0]?.bytes], [0, 123]);
    }
  });

  longTest(
    '[VND30] [VND37] rsync sends from a snapshot to a node without a pool, and into a pool from such a node',
    async (t) => {
      const { a, b, path, copy, copyOf, check } = await twoPools(t);
      const c = await startNode(t, 'c');
      fill(path);
      a.engine.run('db', 'data');
      await settle();
      await transfer(a, c, CAPTURE);
      shell(path, 'echo 111 1<>page; touch -t 202001010000 page');
      const { sent } = await transfer(a, c, CAPTURE);
      assert.equal(describeTree(c.engine.pathOf('data.skein-x')), describeTree(path));
      assert.deepEqual(
        [sent.progress?.totalBytes, a.engine.calls, besides(path)],
        [4, pauses(2), []],
      );

      await copy('x');
      const { path: plain } = await c.engine.create('data');
      shell(plain, WRITE_VICTIM);
      await transfer(c, b, CAPTURE);
      assert.deepEqual(
        [describeTree(copyOf('x')), await check('x')],
        [describeTree(plain), 'sound'],
      );
      await copy('x');
      await transfer(b, c, DIRECTORY, { sourceDirectory: 'x', directory: 'z' });
      assert.equal(describeTree(c.engine.pathOf('data.skein-z')), describeTree(path));
    },
  );

  longTest('[VND37] a node that offers no snapshot as a base gets rsync', async (t) => {
    const { path, copy } = await twoPools(t);
    const serve = t.mock.method(Receiver.prototype, 'serve');
    // The first two requests ask for the status and the bases.
    for (const call of [0, 1])
      serve.mock.mockImplementationOnce(async (_, stream) => void stream.end('{}\n'), call);
    fill(path);
    await copy('x');
    const ops = serve.mock.calls.map(({ arguments: [{ op }] }) => op);
    assert.deepEqual([ops.slice(0, 3), besides(path)], [['status', 'bases', 'begin'], []]);
  });

  longTest(
    '[VND31] [VND37] a nested subvolume fails a copy, and a move takes its files along',
    async (t) => {
      const { a, b, path, copyOf, attempt } = await twoPools(t);
      shell(path, 'mkdir deep; btrfs subvolume create deep/inner; echo row >deep/inner/file');
      assert.match(
        await attempt({}),
        /contains the btrfs subvolume "deep\/inner", which a snapshot would omit/,
      );
      for (const kind of [LIVE, FINAL]) await transfer(a, b, kind);
      assert.equal(fs.readFileSync(join(copyOf('x'), 'deep/inner/file'), 'utf8'), 'row\n');
      assert.deepEqual(besides(path), []);
    },
  );

  longTest(
    '[VND35] a full standby refuses a snapshot, and keeps its copy and the base',
    async (t) => {
      const { path, standby, copy, copyOf, attempt, check } = await twoPools(t, 512 * MIB);
      shell(path, 'head -c 1M /dev/urandom >table');
      await copy('x');
      const before = describeTree(path);
      const { bavail, bsize } = fs.statfsSync(standby.path);
      shell(standby.path, `fallocate -l ${bavail * bsize - 90 * MIB} filler`);
      shell(path, 'head -c 150M /dev/urandom >large');
      assert.match(
        await attempt({ directory: 'y' }),
        /^node b: (?:the pool is too full|no space left)/,
      );
      assert.deepEqual([await check('x'), describeTree(copyOf('x'))], ['sound', before]);
      shell(standby.path, 'rm filler; btrfs subvolume sync .; sync -f .');
      fs.rmSync(join(path, 'large'));
      assert.ok((await copy('y')) < MIB / 8);
      assert.equal((await showSubvolume(copyOf('y')))?.isReadOnly, false);
    },
  );
});
