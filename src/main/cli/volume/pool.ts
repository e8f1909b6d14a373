/** What the commands of `skein node pool` share. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import { requireFeature } from '../../../shared/client/features.ts';
import { findNodeOrSelf } from '../../../shared/client/lookup.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';
import { printable } from '../../../shared/restic/output.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import type { VolumePool } from '../../../shared/wire/gen/volume_jobs.ts';
import type { ChangePoolResponse } from '../../../shared/wire/gen/volumes.ts';
import { argument } from '../flags/arguments.ts';
import { CommandError } from '../command-error.ts';

export const poolArgs = { node: argument('Host name or ID of the node, or "self"') };

export async function poolNode(
  cluster: Cluster,
  reference: string,
  of: 'leader' | 'managers' = 'leader',
): Promise<{ readonly nodeId: string; readonly name: string }> {
  await requireFeature(cluster, 'volume-pools', of);
  const node = await findNodeOrSelf(cluster, reference);
  return { nodeId: node.id, name: nodeName(node) };
}

/** Undefined if the node has none or is not connected, if a Docker Engine leads, and for a deployer's token. */
export async function poolOf(cluster: Cluster, nodeId: string): Promise<VolumePool | undefined> {
  const listing = unless(Code.PERMISSION_DENIED, cluster.volumes.ListPools({}));
  const listed = await unless(Code.UNIMPLEMENTED, listing);
  return listed?.pools.find((each) => each.nodeId === nodeId)?.pool;
}

export const poolSize = (bytes: number): string => sizeText(bytes, 'spaced');

/** @throws CommandError if the pool cannot be used */
export function poolSummary(name: string, { pool }: ChangePoolResponse): string {
  if (pool === undefined || pool.fault !== '')
    throw new CommandError(`cannot use the pool of node ${name}: ${pool?.fault ?? 'it has none'}`);
  const { sizeBytes, freeBytes, source } = pool;
  return `Node ${name} has a pool of ${poolSize(sizeBytes)} on ${printable(source)}, with ${poolSize(freeBytes)} free.`;
}
