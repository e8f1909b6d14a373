/** How a node learns that its cluster has removed it, and what it then changes on disk (NODE43). */
import { existsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { syncDirectory } from '../../../shared/host/files.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { Log } from '../../log.ts';
import { Channel, type ChannelTarget } from '../../cluster/rpc/client.ts';
import { JOIN_AGAIN } from './connection-log.ts';

export const REMOVED = `this node was removed from the cluster, so it serves nothing and must join again: ${JOIN_AGAIN}`;

const ASK_TIMEOUT_MS = 3000;
/** The routes with their keys, the tunnels' peers, and the tasks' configs. */
const CACHES = ['edge.bin', 'known-requests.bin', 'mesh.bin', 'resume.bin'].flatMap((name) => [
  name,
  `${name}.new`,
]);

/**
 * A manager sends this only for a removal that it has committed. If it lags or was restored from an older backup, it
 * says "node not found". The ID matters, because the same text can be about a manager that relays the call.
 */
export const provesRemoval = (error: unknown, nodeId: string): boolean =>
  error instanceof RpcError &&
  error.code === Code.PERMISSION_DENIED &&
  error.message.includes(`node ${nodeId} was removed from swarm`);

/** Whether that manager refuses this node as removed. */
export async function isRemovedAt(manager: ChannelTarget, nodeId: string): Promise<boolean> {
  try {
    using channel = new Channel(manager);
    await channel.service('Operations').FindManagers({}, { timeoutMs: ASK_TIMEOUT_MS });
    return false;
  } catch (error) {
    return provesRemoval(error, nodeId);
  }
}

/** An empty file, which a full disk usually still takes. */
const markerOf = (stateDir: string, nodeId: string): string =>
  join(stateDir, 'worker', `removed-${nodeId}`);

export const wasRemoved = (stateDir: string, nodeId: string): boolean =>
  existsSync(markerOf(stateDir, nodeId));

/** Keeps a later start from serving before a leader has responded. The worker part must be stopped. */
export async function deleteCaches(stateDir: string): Promise<void> {
  for (const name of CACHES) await rm(join(stateDir, 'worker', name), { force: true });
}

/** Records the removal for later starts, and deletes the saved keys. The worker part must be stopped. */
export async function recordRemoval(stateDir: string, nodeId: string, log: Log): Promise<void> {
  const directory = join(stateDir, 'worker');
  await deleteCaches(stateDir);
  try {
    await writeFile(markerOf(stateDir, nodeId), '', { mode: 0o600 });
    await syncDirectory(directory);
  } catch (error) {
    log.warn({ error }, "cannot record this node's removal; its next start asks a manager again");
  }
}
