/**
 * A plain `docker volume prune` deletes a volume that the engine has named, unless a container refers to it, and a
 * volume's labels cannot be changed. So a removed task's container stays as the guard of such volumes (ANON16).
 */
import type Docker from 'dockerode';
import { call, callOptional, ignoring } from '../../../../../shared/host/docker/calls.ts';
import { listRunning } from '../../../../../shared/host/docker/list-running.ts';
import {
  type ContainerMount,
  type LabeledContainer,
  PRUNABLE_LABEL,
  writtenAmong,
} from '../../../../../shared/host/docker/written-volumes.ts';
import { PRUNE_GUARD_PREFIX } from '../../../../../shared/model/data/node-data.ts';
import { TASK_ID_LABEL } from '../../../../../shared/model/names.ts';
import { removeContainer } from './anonymous-volumes.ts';

type Container = LabeledContainer & { readonly Id: string; readonly State: string };

/** Names are unique, so only one of several containers that are released at once becomes the guard. */
const guardName = (volumes: readonly string[]): string =>
  PRUNE_GUARD_PREFIX +
  volumes
    .map((name) => name.slice(0, 12))
    .toSorted()
    .join('-');

/** A container that is being removed may have no names. */
export const isPruneGuard = ({ Names }: Docker.ContainerInfo): boolean =>
  (Names ?? []).some((name) => name.startsWith(`/${PRUNE_GUARD_PREFIX}`));

async function prunableAmong(docker: Docker, mounts: readonly ContainerMount[]): Promise<string[]> {
  const prunable: string[] = [];
  for (const name of await writtenAmong(docker, mounts)) {
    const volume = await callOptional(() => docker.getVolume(name).inspect());
    if (PRUNABLE_LABEL in (volume?.Labels ?? {})) prunable.push(name);
  }
  return prunable;
}

async function becomesGuard(docker: Docker, { Id, Mounts, State }: Container): Promise<boolean> {
  // A container that has never started would prevent the removal of its networks and volumes.
  const volumes = State === 'created' ? [] : await prunableAmong(docker, Mounts);
  if (volumes.length === 0) return false;
  const container = docker.getContainer(Id);
  if (State !== 'exited')
    await ignoring(
      [404, 409],
      call(() => container.kill()),
    );
  const filters = { label: [TASK_ID_LABEL], volume: volumes };
  const inUse = (await listRunning(docker, { filters })).flatMap((other) =>
    other.Id === Id ? [] : other.Mounts,
  );
  if (volumes.every((name) => inUse.some(({ Name }) => Name === name))) return false;
  const renamed = call(() => container.rename({ name: guardName(volumes) })).then(() => true);
  return (await ignoring([404, 409], renamed)) ?? false;
}

/** Removes the container of a removed task, unless it is needed as a guard. */
export async function releaseContainer(docker: Docker, container: Container): Promise<void> {
  if (!(await becomesGuard(docker, container))) await removeContainer(docker, container);
}

/** @param mounts of a task's running container, which must not be released before this returns */
export async function removePruneGuard(
  docker: Docker,
  mounts: readonly ContainerMount[],
): Promise<void> {
  const volumes = await prunableAmong(docker, mounts);
  if (volumes.length === 0) return;
  const guard = await callOptional(() => docker.getContainer(guardName(volumes)).inspect());
  if (guard !== undefined) await removeContainer(docker, { ...guard, Labels: guard.Config.Labels });
}
