/** A pool in a loop file, made as a node makes it. It needs root. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { writeConfig } from '../../../shared/host/pool/config.ts';
import { Pool } from '../../../shared/host/pool/pool.ts';
import { createPool } from '../../../shared/host/pool/setup.ts';

export type TestPool = Disposable & { readonly pool: Pool };

/** Dispose of it before `dockerRoot` is deleted. */
export async function testPool(dockerRoot: string, bytes = 512 << 20): Promise<TestPool> {
  await createPool(dockerRoot, { kind: 'file', bytes });
  const pool = new Pool(dockerRoot);
  // As a device it keeps its size, so a test can fill it without filling the machine's disk.
  await writeConfig(dockerRoot, { kind: 'device', source: `${pool.path}.img` });
  return {
    pool,
    [Symbol.dispose]: () => {
      if (readFileSync('/proc/self/mounts', 'utf8').includes(` ${pool.path} `))
        execFileSync('umount', ['--lazy', pool.path]);
    },
  };
}
