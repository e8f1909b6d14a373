/** Connects drills to restic and to the nodes. */
import type { NodeLinks } from '../../../cluster/link/node-links.ts';
import { openRepository } from '../../../workloads/volumes/backups/local-restic.ts';
import type { DrillWorld } from './context.ts';

export const drillWorld = (links: NodeLinks): DrillWorld => ({
  open: openRepository,
  async attach(nodeId, taskId, signal) {
    const stream = links.client(nodeId, 'NodeAccess').Attach({ signal });
    await stream.write({ start: { taskId } });
    stream.end();
    await Array.fromAsync(stream.responses);
  },
  node: (nodeId) => links.client(nodeId, 'NodeBackups'),
});
