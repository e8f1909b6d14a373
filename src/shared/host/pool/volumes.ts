/** Creates and removes Docker volumes together with their directories in the pool. */
import type Docker from 'dockerode';
import { localDataOf, pooledOptions } from '../../model/data/pool.ts';
import { call, callOptional } from '../docker/calls.ts';
import { hasPool } from './has-pool.ts';
import { Pool } from './pool.ts';

const roots = new WeakMap<Docker, string>();

/** Undefined if the engine's host has no pool. It may not be mounted. */
export async function configuredPool(docker: Docker): Promise<Pool | undefined> {
  let root = roots.get(docker);
  if (root === undefined) {
    const info: { DockerRootDir?: string } = await call(() => docker.info());
    roots.set(docker, (root = info.DockerRootDir ?? ''));
  }
  return root !== '' && (await hasPool(root)) ? new Pool(root) : undefined;
}

type Order = { readonly docker: Docker; readonly name: string; readonly abortSignal: AbortSignal };

export const inspectVolume = ({
  docker,
  name,
  abortSignal,
}: Order): Promise<Docker.VolumeInspectInfo | undefined> =>
  callOptional(() => docker.getVolume(encodeURIComponent(name)).inspect({ abortSignal }));

/** Does nothing if Docker has a volume of that name, wherever its data is. */
export function createPooledVolume(
  pool: Pool,
  order: Order,
  labels: Readonly<Record<string, string>>,
): Promise<void> {
  const { docker, name, abortSignal } = order;
  return pool.exclusively(async () => {
    if ((await inspectVolume(order)) !== undefined) return;
    await pool.createDirectory(name);
    const DriverOpts = pooledOptions(pool.dockerRoot, name);
    await call(() => docker.createVolume({ Name: name, Labels: labels, DriverOpts, abortSignal }));
  });
}

/**
 * Removes a volume with its data. If Docker has none, it deletes what the pool has under that name, which
 * completes a removal that was interrupted.
 * @throws EngineError with status 409 if a container refers to the volume
 */
export async function removeVolume(order: Order): Promise<void> {
  const { docker, name } = order;
  const remove = (): Promise<unknown> =>
    callOptional(() => docker.getVolume(encodeURIComponent(name)).remove());
  const pool = await configuredPool(docker);
  if (pool === undefined) return void (await remove());
  await pool.exclusively(async () => {
    const found = await inspectVolume(order);
    const isPooled =
      found === undefined ? await pool.isMounted() : localDataOf(found)?.poolRoot !== undefined;
    if (isPooled) await pool.requireMounted();
    if (found !== undefined) await remove();
    if (isPooled) await pool.deleteDirectory(name);
  });
}
