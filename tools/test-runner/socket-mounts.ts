/** A manager's socket mounts outlive it, so those of a test run go into one temporary directory. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const MOUNTS = '/proc/self/mounts';

export async function withTemporarySocketMounts<T>(work: () => Promise<T>): Promise<T> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-mounts-'));
  process.env['SKEIN_CONTAINER_SOCKETS'] = directory;
  try {
    return await work();
  } finally {
    const mounts = existsSync(MOUNTS) ? readFileSync(MOUNTS, 'utf8') : '';
    for (const line of mounts.split('\n').toReversed()) {
      const [, path = ''] = line.split(' ');
      if (path.startsWith(`${directory}/`)) execFileSync('umount', ['-l', path]);
    }
    rmSync(directory, { recursive: true });
  }
}
