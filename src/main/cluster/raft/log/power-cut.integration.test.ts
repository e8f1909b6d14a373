/** The log on an ext4 disk that loses everything that was not synced. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { open } from 'lmdb';
import { shutDown } from '../../../../../test/support/shut-down.ts';
import { whyNoDisk } from '../../../../workers/volumes/testing/fake-engine.ts';
import { LmdbLog } from './lmdb-log.ts';
import { OLD_KEY, saveOf } from './testing/turn.ts';

const skip = whyNoDisk('ext4');

/** Mounts a new disk. `reboot` mounts it again after a `shutDown`. */
function newDisk(t: TestContext): { readonly path: string; readonly reboot: () => void } {
  const top = mkdtempSync(join(tmpdir(), 'skein-power-cut-'));
  const sh = (script: string): void => void execFileSync('sh', ['-ec', script], { cwd: top });
  // The long interval keeps ext4 from syncing by itself.
  const mount = 'mount -o loop,commit=600 image disk';
  t.after(() => {
    sh('! mountpoint -q disk || umount --lazy disk');
    rmSync(top, { recursive: true });
  });
  sh(`mkdir disk; truncate -s 64M image; mkfs.ext4 -q -b 4096 image; ${mount}`);
  return { path: join(top, 'disk'), reboot: () => sh(`umount disk; ${mount}`) };
}

test('[LOG1] [LOG17] a power cut right after a save loses nothing', { skip }, async (t) => {
  const disk = newDisk(t);
  const directory = join(disk.path, 'raft');
  const control = join(disk.path, 'unsynced');
  mkdirSync(directory);
  let last = 0;
  for (const saves of [1, 1, 30, 0]) {
    {
      await using log = new LmdbLog(directory, OLD_KEY);
      assert.equal(log.lastIndex(), last);
      if (last > 0) assert.deepEqual(log.initialState().hardState, saveOf(last).hardState);
      for (let i = 0; i < saves; i += 1) await log.save(saveOf((last += 1), 200 * last));
      writeFileSync(control, 'lost');
      shutDown(disk.path);
    }
    disk.reboot();
    assert.ok(!existsSync(control) || statSync(control).size === 0, 'the cut lost nothing');
  }
});

test('a simulated power cut loses a commit that LMDB does not sync', { skip }, async (t) => {
  const disk = newDisk(t);
  const path = join(disk.path, 'data.mdb');
  const synced = open<string, string>({ path, overlappingSync: false });
  await synced.put('key', 'synced');
  await synced.close();
  const unsynced = open<string, string>({ path, noMetaSync: true, overlappingSync: false });
  await unsynced.put('key', 'unsynced');
  shutDown(disk.path);
  await unsynced.close();
  disk.reboot();
  const rebooted = open<string, string>({ path, overlappingSync: false });
  const value = rebooted.get('key');
  await rebooted.close();
  assert.equal(value, 'synced');
});
