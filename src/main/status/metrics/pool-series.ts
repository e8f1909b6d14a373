/** The space of the nodes' volume pools. */
import type { PoolOfNode } from '../../../shared/wire/gen/volumes.ts';
import type { View } from '../../cluster/store/view.ts';
import type { Samples } from './families.ts';
import { nodeNames } from './node-names.ts';

export function addPools(samples: Samples, view: View, pools: readonly PoolOfNode[]): void {
  const nameOf = nodeNames(view);
  for (const { nodeId, pool } of pools) {
    const node = nameOf(nodeId);
    samples.add('skein_pool_up', pool.fault === '', node);
    if (pool.sizeBytes === 0) continue;
    samples.add('skein_pool_size_bytes', pool.sizeBytes, node);
    samples.add('skein_pool_used_bytes', pool.dataBytes, node, 'data');
    samples.add('skein_pool_used_bytes', pool.metadataBytes, node, 'metadata');
    samples.add('skein_pool_free_bytes', pool.freeBytes, node, 'data');
    samples.add('skein_pool_free_bytes', pool.metadataFreeBytes, node, 'metadata');
  }
}
