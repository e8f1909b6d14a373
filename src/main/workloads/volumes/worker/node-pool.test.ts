import assert from 'node:assert/strict';
import { mkdtempDisposable, readdir, readlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { until } from '../../../../../test/support/until.ts';
import { ifExists } from '../../../../shared/host/files.ts';
import { changingPool } from '../../../../shared/host/pool/setup.ts';
import { silentLog } from '../../../log.ts';
import { NodePool } from './node-pool.ts';

test('[POOL16] a node deletes the unfinished file of a pool, but not while the pool is being created', async () => {
  await using root = await mkdtempDisposable(join(tmpdir(), 'skein-pool-'));
  for (const name of ['skein-pool.img', 'skein-pool.img.new'])
    await writeFile(join(root.path, name), 'x');
  const files = async (): Promise<string> => (await readdir(root.path)).toSorted().join();
  const pool = new NodePool({ engineSocket: '', onChange: () => undefined, log: silentLog });
  await changingPool(root.path, async () => {
    assert.equal(await pool.status(root.path), undefined);
    await until('the removal has opened the lock too', 10_000, async () => {
      const open = await readdir('/proc/self/fd');
      const paths = await Promise.all(open.map((fd) => ifExists(readlink(`/proc/self/fd/${fd}`))));
      return paths.filter((path) => path === root.path).length === 2;
    });
    assert.equal(await files(), 'skein-pool.img,skein-pool.img.new');
  });
  await until('only that file is gone', 10_000, async () => (await files()) === 'skein-pool.img');
});
