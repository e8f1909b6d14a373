import assert from 'node:assert/strict';
import { mkdir, mkdtempDisposable, readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { until } from '../../../../../test/support/until.ts';
import { errorWithCode } from '../../../../shared/kit/why.ts';
import { type Disk, DiskProbe, hostDisk, PROBE_FILE, type PROBE_TIMING } from './disk-probe.ts';

const TIMING = { periodMs: 1, retryMs: 1, errorMs: 0, slowMs: 2, stallMs: 10, busyMs: Infinity };
const never = (): Promise<never> => new Promise(() => undefined);
const failing = (code: string) => () => Promise.reject(errorWithCode(code, code));

/** A probe whose first write has succeeded. */
async function bench(t: TestContext, timing: Partial<typeof PROBE_TIMING> = {}) {
  const disk: { -readonly [Key in keyof Disk]: Disk[Key] } = {
    write: async () => undefined,
    writeApart: never,
    progress: () => '7',
  };
  const calls = { write: 0, writeApart: 0, progress: 0 };
  const engine = { findRoot: async () => '/docker' };
  const changes: (string | undefined)[] = [];
  const probe: DiskProbe = new DiskProbe({
    findRoot: () => engine.findRoot(),
    onChange: () => changes.push(probe.failure),
    signal: t.signal,
    timing: { ...TIMING, ...timing },
    disk: {
      write: (file) => ((calls.write += 1), disk.write(file)),
      writeApart: (file) => ((calls.writeApart += 1), disk.writeApart(file)),
      progress: () => ((calls.progress += 1), disk.progress()),
    },
  });
  const more = (call: keyof Disk, count: number) => {
    const wanted = calls[call] + count;
    return until(`${count} more calls of ${call}`, 60_000, () => calls[call] >= wanted);
  };
  await more('write', 2);
  const changed = (count: number) => until('it changes', 60_000, () => changes.length >= count);
  return { disk, engine, calls, changes, more, changed };
}

test('[EXC7] errors of the file system are a failure until a write succeeds', async (t) => {
  for (const code of ['EIO', 'EROFS', 'ENOENT']) {
    const { disk, changes, changed } = await bench(t);
    disk.write = failing(code);
    await changed(1);
    disk.write = async () => undefined;
    await changed(2);
    assert.deepEqual(changes, [`cannot write to /docker/volumes: ${code}`, undefined]);
  }
});

test('[EXC11] an I/O error before the first successful write is a failure at once', async (t) => {
  const probe = new DiskProbe({
    findRoot: async () => '/docker',
    onChange: () => undefined,
    signal: t.signal,
    timing: { ...TIMING, errorMs: Infinity },
    disk: { write: failing('EIO'), writeApart: never, progress: () => '7' },
  });
  const failure = await until('it has failed', 60_000, () => probe.failure);
  assert.equal(failure, 'cannot write to /docker/volumes: EIO');
});

test('[EXC10] a full disk, a missing permission, a brief error and the files of a stopped engine are no failure', async (t) => {
  const { disk, engine, changes, more } = await bench(t);
  engine.findRoot = failing('ECONNREFUSED');
  for (const code of ['ENOSPC', 'EDQUOT', 'EACCES', 'EMFILE', 'ENOENT']) {
    disk.write = failing(code);
    await more('write', 5);
  }
  const brief = await bench(t, { errorMs: Infinity });
  brief.disk.write = failing('EIO');
  await brief.more('write', 5);
  assert.deepEqual([changes, brief.changes], [[], []]);
});

test('[EXC8] a stall is a failure until the write ends, and no writes pile up', async (t) => {
  const { disk, calls, changes, more, changed } = await bench(t);
  const { promise, resolve } = Promise.withResolvers<void>();
  disk.write = () => promise;
  await changed(1);
  const { write } = calls;
  await more('progress', 30);
  assert.deepEqual([calls.write, calls.writeApart], [write, 1]);
  resolve();
  await changed(2);
  assert.deepEqual(changes, [
    'cannot write to /docker/volumes: the disk does not respond',
    undefined,
  ]);
});

test('[EXC8] a busy device and a blocked thread pool are no stall, but a device cannot stay busy', async (t) => {
  const busy = await bench(t);
  Object.assign(busy.disk, { write: never, progress: () => String(busy.calls.progress) });
  const blocked = await bench(t);
  Object.assign(blocked.disk, { write: never, writeApart: async () => undefined });
  await Promise.all([busy.more('progress', 50), blocked.more('progress', 50)]);
  assert.deepEqual([busy.changes, blocked.changes], [[], []]);
  const endless = await bench(t, { busyMs: 20 });
  Object.assign(endless.disk, { write: never, progress: () => String(endless.calls.progress) });
  await endless.changed(1);
});

test('[EXC7] [EXC8] both kinds of write replace the one block of the file', async () => {
  await using root = await mkdtempDisposable(join(tmpdir(), 'skein-probe-'));
  await mkdir(join(root.path, 'volumes'));
  const file = join(root.path, 'volumes', PROBE_FILE);
  const { write, writeApart } = hostDisk();
  const contents = new Set<string>();
  for (const each of [write, write, writeApart]) {
    await each(file);
    contents.add(await readFile(file, 'latin1'));
  }
  assert.deepEqual(
    [...contents].map(({ length }) => length),
    [4096, 4096, 4096],
  );
});
