/** What a node learns from the leader's `Routes` service, without a transport between them. */
import assert from 'node:assert/strict';
import { MachineTable } from '../../../../shared/model/networks/machine-table.ts';
import { RouteTable } from '../../../../shared/model/routes/route-table.ts';
import type { Encoded } from '../../../../shared/rpc/service.ts';
import {
  Neighbours,
  type NeighbourTask,
  NetworkChanges,
  RouteChanges,
} from '../../../../shared/wire/gen/routes.ts';
import { JournalDecoder } from '../core/journal-decoder.ts';
import { FEED_REQUESTS } from '../feed-requests.ts';
import type { MeshService } from '../service.ts';

export class FollowingNode {
  readonly routes = new RouteTable();
  readonly machines = new MachineTable();
  neighbours: readonly NeighbourTask[] = [];
  sidelined: readonly string[] = [];

  constructor({ implementation }: MeshService, nodeId: string, signal: AbortSignal) {
    const watch = (
      name: keyof typeof FEED_REQUESTS,
      receive: (bytes: Uint8Array) => void,
    ): void => {
      const found = implementation.methods.find(({ method }) => method.path.endsWith(`/${name}`));
      const sink = { signal, write: async ({ bytes }: Encoded) => receive(bytes) };
      const args = [FEED_REQUESTS[name], { nodeId }, sink];
      const served: unknown = Reflect.apply(found?.handler ?? assert.fail(name), undefined, args);
      // The stream ends with an error when the test stops the service.
      Promise.resolve(served).catch(() => undefined);
    };
    watch('Watch', (bytes) => {
      const changes = RouteChanges.decode(bytes);
      this.routes.merge(changes);
      this.sidelined = changes.sidelined?.taskIds ?? this.sidelined;
    });
    const decoder = new JournalDecoder();
    watch('WatchNetworks', (bytes) =>
      this.machines.merge(decoder.decode(NetworkChanges.decode(bytes))),
    );
    watch('WatchNeighbours', (bytes) => (this.neighbours = Neighbours.decode(bytes).tasks));
  }
}
