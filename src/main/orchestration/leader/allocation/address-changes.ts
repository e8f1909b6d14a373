/** Most writes of nodes and services are the allocator's, and concern few controllers. */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import type { Change } from '../../../cluster/store/transaction.ts';

/** Whether a node has only joined networks, or a service has only got its first endpoint. */
export function onlyAddsAddresses(change: Change): boolean {
  if (change.action !== 'update') return false;
  if (change.kind === 'node') {
    const { meta, attachments } = change.object;
    const hasMore = attachments.length > change.old.attachments.length;
    return hasMore && deepEqual({ ...change.old, meta, attachments }, change.object);
  }
  if (change.kind !== 'service' || change.old.endpoint !== undefined) return false;
  const { meta, endpoint } = change.object;
  return endpoint !== undefined && deepEqual({ ...change.old, meta, endpoint }, change.object);
}
