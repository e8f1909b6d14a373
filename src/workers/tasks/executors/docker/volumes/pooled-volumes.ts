/** What a task needs of the node's volume pool before its container is created or started (POOL2, POOL12, POOL4, POOL7). */
import { stat, statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import type Docker from 'dockerode';
import { ifExists } from '../../../../../shared/host/files.ts';
import { Pool } from '../../../../../shared/host/pool/pool.ts';
import {
  configuredPool,
  createPooledVolume,
  inspectVolume,
} from '../../../../../shared/host/pool/volumes.ts';
import type { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import { FatalError, TemporaryError } from '../../../../../shared/host/tasks/errors.ts';
import { whyOf } from '../../../../../shared/kit/why.ts';
import {
  type InspectedVolume,
  localDataOf,
  poolReserves,
} from '../../../../../shared/model/data/pool.ts';
import { unusablePoolText } from '../../../../../shared/model/data/volume-guard.ts';

/** Mounts the volume's pool if necessary. @throws FatalError if it cannot be used */
export async function requirePool(volume: InspectedVolume, hostname: string): Promise<void> {
  const root = localDataOf(volume)?.poolRoot;
  if (root === undefined) return;
  try {
    await new Pool(root).requireWritable();
  } catch (cause) {
    throw new FatalError(unusablePoolText(volume.Name, hostname, whyOf(cause)), { cause });
  }
}

/**
 * Docker mounts a pooled volume for its first container, and gives that mount to the others.
 * @throws TemporaryError while that mount has data that has since been replaced
 */
export async function requireCurrentMount(volume: InspectedVolume): Promise<void> {
  const { path = '', poolRoot } = localDataOf(volume) ?? {};
  if (poolRoot === undefined) return;
  const [mounted, beneath, data] = await Promise.all(
    [volume.Mountpoint, dirname(volume.Mountpoint), path].map((each) => ifExists(stat(each))),
  );
  // Each subvolume has a device number of its own.
  if (mounted === undefined || mounted.dev === beneath?.dev || mounted.dev === data?.dev) return;
  throw new TemporaryError(
    `a container still has the former data of volume ${volume.Name} mounted; stop the containers of "docker ps --filter volume=${volume.Name}", or restart Docker if there are none`,
  );
}

async function hasRoom(pool: Pool): Promise<boolean> {
  await pool.requireMounted();
  const { bavail, blocks, bsize } = await statfs(pool.path);
  return bavail * bsize >= poolReserves(blocks * bsize).data;
}

/** Does nothing on a node without a pool, if the pool is nearly full, or if the volume exists. */
export async function createInPool(
  docker: Docker,
  { name, labels }: { readonly name: string; readonly labels: Readonly<Record<string, string>> },
  { signal: abortSignal }: Cancellation,
): Promise<void> {
  const pool = await configuredPool(docker);
  const order = { docker, name, abortSignal };
  if (pool === undefined || (await inspectVolume(order)) !== undefined) return;
  if (await hasRoom(pool)) await createPooledVolume(pool, order, labels);
}
