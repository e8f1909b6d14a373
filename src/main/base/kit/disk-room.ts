/** Whether a disk has room for a write. */
import { rmSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDiskFull } from '../../../shared/kit/why.ts';

/** False only if space is known to be missing. The write itself reports any other fault. */
export function hasRoom(directory: string, bytes: number): boolean {
  try {
    const { bavail, bfree, blocks, bsize } = statfsSync(directory);
    if (blocks === 0 || bavail * bsize >= bytes) return true;
    if (bfree * bsize < bytes) return false;
    // Only a write shows how many of the reserved blocks this user may have.
    const probe = join(directory, '.probe');
    using cleanup = new DisposableStack();
    cleanup.defer(() => rmSync(probe, { force: true }));
    writeFileSync(probe, Buffer.alloc(bytes), { mode: 0o600 });
    return true;
  } catch (error) {
    return !isDiskFull(error);
  }
}
