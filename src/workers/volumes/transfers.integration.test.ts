/** Jobs of two nodes, with rsync over their mesh ports, on real directories. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { describe, test, type TestContext } from 'node:test';
import { TEST_SEED } from '../../../test/support/seed.ts';
import { until } from '../../../test/support/until.ts';
import { Random } from '../../shared/kit/random.ts';
import { MARKER_FILE, markerText } from '../../shared/model/data/volume-marker.ts';
import { TransferKind } from '../../shared/wire/gen/volume_jobs.ts';
import { CopyHistory } from '../../shared/wire/gen/volume_records.ts';
import { PeerConnection } from './peer-connection.ts';
import {
  heldCopies,
  identityOf,
  jobOf,
  jobsOf,
  settle,
  transfer,
  twoNodes,
  WAIT_MS,
} from '../../../test/support/volume-nodes.ts';
import { longTest, RUNS_LONG } from '../../../test/support/long.ts';
import { RandomWriter } from './testing/random-writer.ts';
import { describeTree, fill, shell, whyNoCopies } from './testing/trees.ts';
import { hostDate } from '../../shared/model/host-time.ts';

const { LIVE, FINAL, CAPTURE, DIRECTORY } = TransferKind;

const historyOf = (settled: number) =>
  CopyHistory.create({ name: 'data', standbys: [{ nodeId: 'b', settled, runIds: ['other'] }] });

/** A relay to a node's mesh port that counts the bytes which the node receives. */
async function meterOf(t: TestContext, address: string) {
  const meter = { address: '', bytes: 0 };
  const relay = createServer((client) => {
    client.on('data', ({ length }) => (meter.bytes += length));
    pipeline(client, connect(Number(address.split(':')[1]), '127.0.0.1'), client, () => undefined);
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  t.after(() => relay.close());
  const bound = relay.address();
  meter.address = `127.0.0.1:${typeof bound === 'object' ? bound?.port : assert.fail()}`;
  return meter;
}

describe('volume jobs', { skip: whyNoCopies(), concurrency: true }, () => {
  test('[VND1] [VND2] [VND5] [VND6] a move keeps every kind of file, and what rsync alone would miss', async (t) => {
    const { a, b, path, copy } = await twoNodes(t);
    fill(path);
    shell(path, 'echo linked >left; ln left right; echo file >turns; mkdir back; touch back/f');
    await settle();
    await transfer(a, b, LIVE);
    assert.equal(describeTree(copy), describeTree(path));
    shell(
      path,
      `echo 111 1<>page; touch -t 202001010000 page
      mv one three; mv two one; mv three two
      echo ODD 1<>'#hash'; touch -r ./-n '#hash'
      rm right; echo parted >right; ln big same
      rm turns; mkdir turns; echo in >turns/f; rm -r back; ln -s / back; rmdir empty
      setfattr -x user.key own; setfattr -n user.new -v 1 page`,
    );
    const expected = describeTree(path);
    assert.match(expected, /sparse \.\/sparse/);
    assert.match(expected, /system\.posix_acl_default/);
    const { received } = await transfer(a, b, FINAL);
    assert.ok((received.filled[0]?.bytes ?? 0) > 1 << 20);

    writeFileSync(join((await b.engine.create('data')).path, 'older'), 'namesake');
    b.engine.run('agent', 'data', { writes: false });
    for (const _ of ['first', 'repeated']) {
      const swapped = await b.run(
        jobOf({ case: 'swap', value: {} }, { epoch: 2, asideDirectory: 'old' }),
      );
      assert.deepEqual([swapped.error, swapped.filled.length], ['', 1]);
      const aside = await a.run(
        jobOf({ case: 'setAside', value: {} }, { epoch: 2, directory: 'moved' }),
      );
      assert.deepEqual([aside.error, aside.filled.length], ['', 1]);
      b.engine.run('successor', 'data');
    }
    assert.equal(describeTree(b.engine.pathOf('data')), expected);
    assert.equal(describeTree(a.engine.pathOf('data.skein-moved')), expected);
    assert.deepEqual(readdirSync(b.engine.pathOf('data.skein-old')), ['older']);
    assert.deepEqual(
      [a.engine.names, b.engine.names],
      [['data.skein-moved'], ['data', 'data.skein-old']],
    );
    assert.deepEqual(b.engine.calls, ['stop agent']);
    const marker = readFileSync(join(b.engine.root, 'data', MARKER_FILE), 'utf8');
    assert.equal(marker, markerText({ record: 'rec', epoch: 2 }));

    await transfer(a, b, DIRECTORY, { sourceDirectory: 'moved' });
    assert.equal(describeTree(copy), expected);
    await a.run(jobOf({ case: 'discard', value: {} }, { directory: 'moved' }));
    assert.deepEqual(a.engine.names, []);
  });

  test('[VND2] [VND7] a standby copy is the capture, and only changed files are read again', async (t) => {
    const { a, b, path, copy } = await twoNodes(t);
    fill(path);
    await settle();
    a.engine.run('db', 'data');
    let expected = '';
    a.engine.onCall = (call) => {
      shell(path, `echo ${a.engine.calls.length}00 1<>page; touch -t 202001010000 page`);
      if (call === 'pause db') expected = describeTree(path);
    };
    const startMs = Date.now();
    await transfer(a, b, CAPTURE);
    assert.equal(describeTree(copy), expected);
    const { sent, received, receive } = await transfer(a, b, CAPTURE);
    assert.equal(describeTree(copy), expected);
    assert.notEqual(describeTree(path), expected);
    assert.equal(sent.progress?.totalBytes, 4);
    assert.ok(hostDate(received.capturedAt).getTime() >= Math.floor(startMs));
    await b.restart();
    assert.deepEqual(await b.run(receive), received);

    rmSync(join(b.engine.root, 'data.skein-x'), { recursive: true });
    const check = jobOf({ case: 'pull', value: { tasks: [] } });
    assert.match((await b.run(check)).error, /its copy of volume data was deleted/);
    await transfer(a, b, CAPTURE);
    assert.equal((await b.run({ ...check, id: 'again' })).error, '');
    assert.equal(describeTree(copy), expected);
  });

  test('[VMOV8] [VND60] a move to a standby and the copy back to its source send only the changes', async (t) => {
    const { a, b, path } = await twoNodes(t);
    const sentBytes = async (...[from, to, kind, volume]: Parameters<typeof transfer>) => {
      const meter = await meterOf(t, to.peer.address);
      await transfer(from, { ...to, peer: { ...to.peer, address: meter.address } }, kind, volume);
      return meter.bytes;
    };
    const whole = 16 << 20;
    fill(path);
    shell(path, `head -c ${whole} /dev/urandom >table; echo linked >left; ln left right`);
    assert.ok((await sentBytes(a, b, CAPTURE)) > whole);
    shell(path, 'echo row 1<>table');
    const moved = (await sentBytes(a, b, LIVE)) + (await sentBytes(a, b, FINAL));
    await b.run(jobOf({ case: 'swap', value: {} }, { epoch: 2, asideDirectory: 'old' }));
    await a.run(jobOf({ case: 'setAside', value: {} }, { epoch: 2, directory: 'moved' }));

    const [home, older] = [b.engine.pathOf('data'), a.engine.pathOf('data.skein-moved')];
    const before = describeTree(older);
    shell(home, 'echo new 1<>table; echo 111 1<>page; rm right; echo parted >right; rmdir empty');
    const copied = await sentBytes(b, a, CAPTURE, { epoch: 2, seedDirectory: 'moved' });
    assert.equal(describeTree(a.engine.pathOf('data.skein-x')), describeTree(home));
    assert.equal(describeTree(older), before);
    t.diagnostic(`of ${whole} bytes, the move sent ${moved}, and the copy ${copied}`);
    assert.ok(Math.max(moved, copied) < whole / 10);
    await transfer(b, a, CAPTURE, { epoch: 2, directory: 'y', seedDirectory: 'deleted' });
    assert.equal(describeTree(a.engine.pathOf('data.skein-y')), describeTree(home));
  });

  test('[VND52] a node reports what its directories hold, and changes none that the history does not account for', async (t) => {
    const { a, b, path, copy } = await twoNodes(t);
    const stamp = {
      nodeId: 'b',
      number: 5,
      runId: 'run',
      epoch: 1,
      startedAt: { seconds: 7, nanos: 0 },
    };
    writeFileSync(join(path, 'file'), 'newer');
    const { received } = await transfer(a, b, CAPTURE, { stamp, history: historyOf(4) });
    const [held] = await heldCopies(b.engine.directory);
    assert.deepEqual(
      [held?.directory, held?.stamp, held?.capturedAt],
      ['x', stamp, received.capturedAt],
    );
    const checked = await b.run(jobOf({ case: 'check', value: { acceptsChanges: false } }));
    assert.deepEqual(checked.filled[0]?.dataAt, received.capturedAt);
    const volume = { history: historyOf(4) };
    for (const job of [
      jobsOf(a, b, CAPTURE, volume).receive,
      jobOf({ case: 'discard', value: {} }, volume),
    ])
      assert.match(
        (await b.run(job)).error,
        /data.skein-x holds a copy that the cluster has no record of/,
      );
    assert.equal(readFileSync(join(copy, 'file'), 'utf8'), 'newer');

    const former = await a.engine.create('data.skein-y-former');
    assert.deepEqual(await heldCopies(a.engine.directory), []);
    writeFileSync(join(former.path, 'file'), 'older');
    const [setAside] = await heldCopies(a.engine.directory);
    assert.deepEqual([setAside?.name, setAside?.directory], ['data', 'y-former']);

    // An older leader sends neither a history nor a stamp.
    await transfer(a, b, CAPTURE);
    assert.deepEqual(
      (await heldCopies(b.engine.directory)).map((each) => each.stamp),
      [undefined],
    );
    await transfer(a, b, CAPTURE, { ...volume, stamp });
    await b.run(jobOf({ case: 'discard', value: {} }, { history: historyOf(5) }));
    assert.deepEqual(b.engine.names, []);

    const aside = await a.run(jobOf({ case: 'setAside', value: {} }, { epoch: 2 }));
    const { ctimeMs } = statSync(join(a.engine.pathOf('data.skein-x'), 'file'), { bigint: true });
    assert.equal(hostDate(aside.filled[0]?.dataAt).getTime(), Number(ctimeMs));
  });

  test(`[VND16] a volume without a pause is copied while it changes, and the task's other volume is paused, seed ${TEST_SEED}`, async (t) => {
    const { a, b, path, copy } = await twoNodes(t);
    const writer = new RandomWriter(path, new Random(TEST_SEED));
    shell(path, 'mkdir kept; head -c 1M /dev/urandom >kept/upload');
    a.engine.run('web', 'data');
    await settle();
    {
      using _ = setInterval(() => writer.oneChange(), 50);
      for (const round of [1, 2]) {
        await transfer(a, b, CAPTURE, { noPause: true });
        assert.equal(
          describeTree(join(copy, 'kept')),
          describeTree(join(path, 'kept')),
          `copy ${round}`,
        );
      }
    }
    assert.deepEqual([a.engine.calls, a.engine.names], [[], ['data']]);

    const { path: rows } = await a.engine.create('rows');
    a.engine.run('db', 'rows');
    a.engine.onCall = (call) => {
      if (call === 'pause db') shell(rows, `echo new >row; echo upload >${path}/new`);
    };
    const { send, receive } = jobsOf(a, b, CAPTURE, { noPause: true });
    const volumes = send.volumes.flatMap((each) => [
      each,
      { ...each, name: 'rows', recordId: 'rows', noPause: false },
    ]);
    b.list({ ...receive, volumes });
    assert.equal((await a.run({ ...send, volumes })).error, '');
    assert.deepEqual(a.engine.calls, ['pause db', 'unpause db']);
    assert.equal(describeTree(b.engine.pathOf('rows.skein-x')), describeTree(rows));
    assert.equal(shell(copy, 'diff -r . ' + path), '');
  });

  test('[VND3] a receiver accepts only the node that its job names', async (t) => {
    const { a, b } = await twoNodes(t);
    const { receive } = jobsOf(a, b, LIVE);
    b.list(receive);
    using source = new PeerConnection(b.peer, await identityOf('a'));
    using other = new PeerConnection(b.peer, await identityOf('c'));
    using misled = new PeerConnection({ ...b.peer, nodeId: 'c' }, await identityOf('a'));
    const status = { op: 'status', job: receive.id } as const;
    await until(
      'the receiver listens',
      WAIT_MS,
      async () => !(await source.ask(status, t.signal)).isUnknown,
    );
    const stream = { op: 'stream', job: receive.id, recordId: 'rec', bytes: 0 } as const;
    for (const request of [status, stream])
      assert.deepEqual(await other.ask(request, t.signal), { isUnknown: true });
    assert.deepEqual(await source.ask({ ...status, job: 'x' }, t.signal), { isUnknown: true });
    await assert.rejects(misled.ask(status, t.signal), /a different node responded/);
    assert.deepEqual(await source.ask({ ...status, op: 'finish' }, t.signal), {
      error: 'the transfer was interrupted',
    });
  });

  test("[VND4] [VND5] what is not the record's data, is still written to or is incomplete is refused", async (t) => {
    const { a, b, path } = await twoNodes(t);
    const refusal = async (kind: TransferKind): Promise<string> => {
      const { send, receive } = jobsOf(a, b, kind);
      b.list(receive);
      return (await a.run(send)).error;
    };
    a.engine.run('db', 'data');
    assert.equal(await refusal(FINAL), 'container db still writes to the volume');
    writeFileSync(join(a.engine.directory, 'data'), markerText({ record: 'rec', epoch: 1 }));
    assert.match(await refusal(CAPTURE), /was deleted and created again/);
    writeFileSync(join(path, '..', MARKER_FILE), markerText({ record: 'other', epoch: 1 }));
    assert.match(await refusal(LIVE), /belongs to another record/);
    writeFileSync(join(path, 'file'), '');
    const aside = await a.run(jobOf({ case: 'setAside', value: {} }, { epoch: 2 }));
    assert.deepEqual([aside.filled, a.engine.names], [[], ['data']]);
    await b.engine.create('data.skein-x');
    const swapped = await b.run(jobOf({ case: 'swap', value: {} }, { asideDirectory: 'old' }));
    assert.match(swapped.error, /is missing or incomplete/);
  });

  test('a check reports only a directory that exists and is complete', async (t) => {
    const { a, b, path } = await twoNodes(t);
    const count = async () =>
      (await b.run(jobOf({ case: 'check', value: { acceptsChanges: false } }))).filled.length;
    assert.equal(await count(), 0);
    await b.engine.create('data.skein-x');
    assert.equal(await count(), 0);
    writeFileSync(join(path, 'file'), 'data');
    await transfer(a, b, FINAL);
    assert.equal(await count(), 1);
  });

  test('[VND20] a check notices every change to a copy, also to one of an older version, and the next copy repairs it', async (t) => {
    const { a, b, path, copy } = await twoNodes(t);
    shell(path, 'mkdir d; echo 111 >d/file; echo other >other');
    await settle();
    await transfer(a, b, CAPTURE, { directory: 'spare' });
    const check = async (acceptsChanges = false) => {
      const job = jobOf({ case: 'check', value: { acceptsChanges } }, { spareDirectory: 'spare' });
      const { filled, changedIds, spares } = await b.run(job);
      return [filled.length, changedIds, spares.length];
    };
    const stateFile = join(copy, '..', 'skein-copy.json');
    for (const change of [
      ...(RUNS_LONG ? ['rm d/file', 'touch d/added', ': >other', 'chmod 600 other'] : []),
      'echo 222 1<>d/file; touch -r ../../data.skein-spare/_data/d/file d/file',
    ]) {
      await transfer(a, b, CAPTURE);
      assert.equal(describeTree(copy), describeTree(path));
      const sealed = readFileSync(stateFile, 'utf8');
      const older = sealed.replace(/,"seal":"[^"]+"/, '');
      assert.notEqual(older, sealed);
      const expect = async (result: unknown): Promise<void> => {
        for (const state of [older, sealed]) {
          writeFileSync(stateFile, state);
          assert.deepEqual(await check(), result, change);
        }
      };
      await expect([1, [], 0]);
      shell(copy, change);
      await expect([0, ['rec'], 1]);
    }
    assert.deepEqual(await check(true), [1, [], 0]);
  });

  test('[VND5] a swap that was interrupted after its rename is finished', async (t) => {
    const { a, b, path } = await twoNodes(t);
    writeFileSync(join(path, 'file'), 'data');
    await transfer(a, b, FINAL);
    b.engine.run('agent', 'data');
    b.engine.onCall = () => assert.fail('the engine is away');
    const swap = () =>
      b.run(jobOf({ case: 'swap', value: {} }, { epoch: 2, asideDirectory: 'old' }));
    assert.equal((await swap()).error, 'the engine is away');
    b.engine.onCall = () => undefined;
    const { error, filled } = await swap();
    assert.deepEqual([error, filled, b.engine.names], ['', [], ['data']]);
    assert.equal(readFileSync(join(b.engine.pathOf('data'), 'file'), 'utf8'), 'data');
    assert.deepEqual((await b.engine.find('data'))?.labels, { stack: 'shop' });
  });

  test('[VND9] a copy that does not fit is refused, and one that fills the disk is undone', async (t) => {
    const { a, b, path, copy } = await twoNodes(t, 8 << 20);
    const attempt = async (): Promise<string> => {
      const { send, receive } = jobsOf(a, b, FINAL);
      b.list(receive);
      return (await a.run(send)).error;
    };
    shell(path, 'head -c 9M /dev/urandom >big');
    assert.match(await attempt(), /^node b: not enough disk space: 8 MiB free, 10 MiB needed$/);
    // The file grows between the sender's survey and its rsync.
    shell(path, 'echo >big');
    const find = b.engine.find.bind(b.engine);
    b.engine.find = (name) => {
      if (name === 'data') shell(path, 'head -c 20M /dev/urandom >big');
      return find(name);
    };
    assert.match(await attempt(), /no space left on device$/);
    assert.deepEqual(readdirSync(copy), []);
  });

  longTest(
    '[VND9] [VMOV7] a standby whose disk is full refuses the next copy, and keeps those that it has',
    async (t) => {
      const { a, b, path, copy } = await twoNodes(t, 8 << 20);
      shell(path, 'head -c 2M /dev/urandom >rows');
      const last = describeTree(path);
      await transfer(a, b, CAPTURE);
      const next = { directory: 'next' };
      const soundCopies = async (directory: string): Promise<number> =>
        (await b.run(jobOf({ case: 'check', value: { acceptsChanges: false } }, { directory })))
          .filled.length;
      // The next directory has an older complete copy, as it has from the third copy on.
      await transfer(a, b, CAPTURE, next);
      shell(path, 'head -c 2M /dev/urandom >rows; head -c 1M /dev/urandom >more');
      const older = describeTree(b.engine.pathOf('data.skein-next'));
      for (const freeKib of [512, 0]) {
        shell(
          b.engine.root,
          `rm -f filler; ! cat /dev/zero >filler 2>&-; truncate -s -${freeKib}K filler`,
        );
        const { send, receive } = jobsOf(a, b, CAPTURE, next);
        b.list(receive);
        assert.match(
          (await a.run(send)).error,
          /^node b: (?:not enough disk space|.*no space left)/,
        );
        assert.deepEqual([describeTree(copy), await soundCopies('x')], [last, 1]);
        assert.equal(describeTree(b.engine.pathOf('data.skein-next')), older);
      }
      shell(b.engine.root, 'rm filler');
      await transfer(a, b, CAPTURE, next);
      assert.equal(describeTree(b.engine.pathOf('data.skein-next')), describeTree(path));
    },
  );

  longTest(
    '[VND10] a transfer whose receiver stops fails, and the next one completes the copy',
    async (t) => {
      const { a, b, path, copy } = await twoNodes(t);
      shell(path, 'head -c 48M /dev/urandom >big');
      const { send, receive } = jobsOf(a, b, LIVE);
      b.list(receive);
      a.list(send);
      await until('the copy has begun', WAIT_MS, () => existsSync(join(copy, 'big')));
      await b.restart();
      assert.match((await a.end(send.id)).error, /^node b: /);
      await transfer(a, b, FINAL);
      assert.equal(describeTree(copy), describeTree(path));
    },
  );
});
