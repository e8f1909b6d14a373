/** A pool in a loop file, made as a node makes it. It needs root. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { Pool } from '../../../shared/host/pool/pool.ts';
import { createPool, loopOf } from '../../../shared/host/pool/setup.ts';

export const TEST_POOL_BYTES = 512 << 20;

export type TestPool = Disposable & { readonly pool: Pool };

/** Dispose of it before `dockerRoot` is deleted. */
export async function testPool(dockerRoot: string, bytes = TEST_POOL_BYTES): Promise<TestPool> {
  await createPool(dockerRoot, { kind: 'file', bytes });
  const pool = new Pool(dockerRoot);
  const queue = `/sys/block/${basename((await loopOf(`${pool.path}.img`))?.device ?? '')}/queue`;
  return {
    pool,
    [Symbol.dispose]: () => {
      if (!readFileSync('/proc/self/mounts', 'utf8').includes(` ${pool.path} `)) return;
      // Newer kernels keep this setting for the loop device's next user.
      const bytesMax = Number(readFileSync(`${queue}/discard_max_hw_bytes`, 'utf8'));
      writeFileSync(`${queue}/discard_max_bytes`, String(bytesMax - (bytesMax % 4096)));
      execFileSync('umount', ['--lazy', pool.path]);
    },
  };
}
