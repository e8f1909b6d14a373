import assert from 'node:assert/strict';
import { test } from 'node:test';
import { poolReserves } from '../../../../shared/model/data/pool.ts';
import type { VolumePool } from '../../../../shared/wire/gen/volume_jobs.ts';
import { PoolOfNode } from '../../../../shared/wire/gen/volumes.ts';
import { poolFindings } from './pools.ts';

const GIB = 2 ** 30;

function findingsOf(pool: Partial<VolumePool>, wasLow = false) {
  const space = { sizeBytes: 10 * GIB, freeBytes: 5 * GIB, metadataFreeBytes: GIB };
  const node = PoolOfNode.create({ hostname: 'db1', pool: { kind: 'file', ...space, ...pool } });
  return poolFindings(node, wasLow);
}

const codesOf = (...args: Parameters<typeof findingsOf>): string =>
  findingsOf(...args)
    .map(({ code }) => code)
    .join();

test('[POOL9] a filling pool is listed with the command that grows it, and does not flap', () => {
  assert.equal(codesOf({}), '');
  const [low] = findingsOf({ freeBytes: 1.9 * GIB });
  assert.match(low?.reason ?? '', /has 1\.9 GiB of 10 GiB free/);
  assert.equal(low?.command, 'skein node pool grow db1 --size 15G');
  assert.equal(codesOf({ freeBytes: 2.1 * GIB }), '');
  assert.equal(codesOf({ freeBytes: 2.1 * GIB }, true), 'pool-low');
  assert.equal(codesOf({ freeBytes: 2.5 * GIB }, true), '');
});

test('[POOL9] a pool of any size is listed while it still has more than its reserves', () => {
  for (const sizeBytes of [GIB / 4, 10 * GIB, 4096 * GIB]) {
    const { data, metadata } = poolReserves(sizeBytes);
    const roomy = { sizeBytes, freeBytes: sizeBytes / 2, metadataFreeBytes: sizeBytes / 4 };
    assert.equal(codesOf(roomy), '');
    assert.equal(codesOf({ ...roomy, freeBytes: Math.ceil(1.6 * data) }), 'pool-low');
    const [low] = findingsOf({ ...roomy, metadataFreeBytes: Math.ceil(1.6 * metadata) });
    assert.match(low?.reason ?? '', /free for metadata/);
  }
});

test('[POOL9] a failed pool is not also called full, and holes and unused data are listed', () => {
  assert.equal(codesOf({ fault: 'not mounted', sizeBytes: 0, freeBytes: 0 }), 'pool-fault');
  assert.equal(codesOf({ unreservedBytes: 1, orphans: ['/a'] }), 'pool-unreserved,pool-orphans');
  assert.equal(findingsOf({ orphans: ['/a'] })[0]?.command, 'skein node inspect --pretty db1');
});

test('[POOL11] a file pool is low only if it cannot grow, and the advice is then about its disk', () => {
  assert.equal(codesOf({ freeBytes: GIB, growableBytes: GIB }), '');
  const [low] = findingsOf({ freeBytes: GIB, growthObstacle: 'no room', source: '/pool.img' });
  assert.match(low?.reason ?? '', /cannot grow: no room.*space on the disk of \/pool\.img$/);
  assert.equal(low?.command, 'skein node inspect --pretty db1');
});
