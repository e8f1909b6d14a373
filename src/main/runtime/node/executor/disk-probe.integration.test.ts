import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Undo } from '../../../../../test/support/undo.ts';
import { until } from '../../../../../test/support/until.ts';
import { silentLog } from '../../../log.ts';
import { PeersFile } from '../peers-file.ts';
import { DiskProbe, hostDisk, PROBE_FILE, PROBE_TIMING } from './disk-probe.ts';

const skip = process.getuid?.() !== 0 && 'mounting a file system needs root';

test(
  '[EXC7] [EXC10] a read-only file system has failed, unlike a read-only mount',
  { skip },
  async (t) => {
    using undo = new Undo();
    const root = mkdtempSync(join(tmpdir(), 'skein-probe-'));
    undo.add('remove the directory', () => rmSync(root, { recursive: true }));
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', root]);
    undo.add('unmount', () => void execFileSync('umount', ['--lazy', root]));
    const remount = (options: string) => execFileSync('mount', ['-o', `remount,${options}`, root]);
    mkdirSync(join(root, 'volumes'));

    remount('bind,ro');
    await hostDisk().write(join(root, 'volumes', PROBE_FILE));
    remount('ro');
    const probe = new DiskProbe({
      findRoot: async () => root,
      onChange: () => undefined,
      signal: t.signal,
      timing: { ...PROBE_TIMING, periodMs: 10 },
    });
    assert.equal(
      await until('it has failed', 60_000, () => probe.failure),
      `cannot write to ${root}/volumes: read-only file system`,
    );
    remount('rw');
    await until('it works again', 60_000, () => probe.failure === undefined);
  },
);

test("[EXC9] a session does not wait for a stalled write of the managers' addresses", async () => {
  using undo = new Undo();
  const directory = mkdtempSync(join(tmpdir(), 'skein-probe-'));
  undo.add('remove the directory', () => rmSync(directory, { recursive: true }));
  // Opening a pipe blocks until it has a reader.
  const pipe = join(directory, 'state.json.new');
  execFileSync('mkfifo', [pipe]);
  const file = new PeersFile(directory, silentLog);
  await file.save([]);
  assert.equal(await readFile(pipe, 'utf8'), '[]');
  await file.close();
});
