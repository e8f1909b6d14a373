/** A btrfs file system for the pool of an `SshHost`, which has no block devices. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { run } from './run.ts';
import type { Undo } from './undo.ts';

/** Returns its directory. Only hosts that boot afterwards see it. */
export function mountBtrfs(undo: Undo): string {
  // The hosts have a /tmp of their own.
  const top = mkdtempSync('/var/tmp/skein-pool-');
  undo.add('remove the files', () => rmSync(top, { recursive: true }));
  const disk = join(top, 'disk');
  mkdirSync(disk);
  run(
    'sh',
    '-ec',
    'truncate -s 1G "$1.img"; mkfs.btrfs -q "$1.img"; mount -o loop "$1.img" "$1"',
    'sh',
    disk,
  );
  undo.add('unmount the disk', () => run('umount', '--lazy', disk));
  return disk;
}
