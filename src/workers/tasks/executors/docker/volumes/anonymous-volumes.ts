/**
 * Hands a container's anonymous volumes to the task that replaces it (ANON1, ANON3, ANON7). The engine counts the
 * containers that mount a volume, so a volume that is not kept goes with the last of them.
 */
import type Docker from 'dockerode';
import { cleanPath } from '../../../../../shared/model/tasks/docker-socket.ts';
import {
  VOLUMES_FROM_LABEL,
  VOLUMES_LOST_LABEL,
  ANONYMOUS,
  DATA_FROM_LABEL,
} from '../../../../../shared/model/data/node-data.ts';
import { UNPACKED_VOLUME_PREFIX } from '../../../../../shared/model/data/sent-archives.ts';
import type { Task } from '../../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../../../shared/wire/gen/specs.ts';
import { Mount, MountType } from '../../../../../shared/wire/gen/types.ts';
import type { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import { TemporaryError } from '../../../../../shared/host/tasks/errors.ts';
import { call, ignoring, callOptional } from '../../../../../shared/host/docker/calls.ts';
import { listRunning } from '../../../../../shared/host/docker/list-running.ts';
import { TASK_ID_LABEL } from '../../../../../shared/model/names.ts';
import { NODE_ID_LABEL } from '../settings.ts';
import { hasComposeDefaults } from '../../../../../shared/model/compose-defaults.ts';
import { keepsWrites } from '../../../../../shared/model/data/sent-masks.ts';
import {
  type ContainerMount,
  detectWrites,
  type LabeledContainer,
  removeOwnUnwritten,
  removeUnlessMounted,
  writtenAmong,
} from '../../../../../shared/host/docker/written-volumes.ts';
import { LABELS } from '../../../../../shared/model/labels/table.ts';

/** The volumes that a container has taken over. The engine treats them as named, and would keep them. */
const INHERITED_LABEL = LABELS.anonymousVolumes.key;

type Container = LabeledContainer & { readonly Id: string };

export const isAnonymous = ({ Type, Name = '' }: ContainerMount, spec: ContainerSpec): boolean =>
  Type === 'volume' && ANONYMOUS.test(Name) && spec.mounts.every(({ source }) => source !== Name);

const inheritedBy = ({ Labels, Mounts }: Container): string[] =>
  (Labels[INHERITED_LABEL]?.split(',') ?? []).filter(
    (name) => ANONYMOUS.test(name) && Mounts.some(({ Name }) => Name === name),
  );

/** The spec with the anonymous volumes of the task that the leader has named, if its container exists. */
export async function withInheritedVolumes(
  docker: Docker,
  task: Task,
  spec: ContainerSpec,
  cancellation: Cancellation,
): Promise<ContainerSpec> {
  const from = task.annotations.labels[VOLUMES_FROM_LABEL];
  if (from === undefined) return spec;
  const old = await containerOf(docker, task, from, cancellation);
  if (old === undefined)
    return { ...spec, labels: { ...spec.labels, [VOLUMES_LOST_LABEL]: 'true' } };
  // The leader names the volumes that it has recorded.
  const named = spec.mounts.flatMap(({ source, target }) =>
    source === '' ? [] : cleanPath(target),
  );
  return withVolumes(
    spec,
    old.Mounts.filter((mount) => isAnonymous(mount, spec) && !named.includes(mount.Destination)),
  );
}

async function containerOf(
  docker: Docker,
  { nodeId }: Task,
  taskId: string,
  cancellation: Cancellation,
): Promise<Docker.ContainerInfo | undefined> {
  const filters = { label: [`${NODE_ID_LABEL}=${nodeId}`, `${TASK_ID_LABEL}=${taskId}`] };
  return (await call(() => docker.listContainers({ all: true, filters }), cancellation))[0];
}

export const mayKeepVolumes = (task: Task): boolean =>
  task.jobIteration === undefined && hasComposeDefaults(task.serviceAnnotations);

export const keepsVolumeAt = (task: Task, target: string): boolean =>
  mayKeepVolumes(task) &&
  keepsWrites({ annotations: task.serviceAnnotations, task: task.spec }, target);

/** The anonymous volumes of a task's container that are kept once it has written to them. */
export const keepableAmong = (
  mounts: readonly ContainerMount[],
  task: Task,
  spec: ContainerSpec,
): readonly ContainerMount[] =>
  mounts.filter(
    (mount) => mount.RW && isAnonymous(mount, spec) && keepsVolumeAt(task, mount.Destination),
  );

/**
 * The previous task's written volumes, in whose place this task's container has others (ANON7). Call it just before
 * the start, because a program may write only when it stops.
 *
 * @returns undefined if the previous container is gone
 */
export async function missedVolumes(
  docker: Docker,
  task: Task,
  own: readonly ContainerMount[],
  cancellation: Cancellation,
): Promise<readonly ContainerMount[] | undefined> {
  const from = task.annotations.labels[DATA_FROM_LABEL];
  if (from === undefined || own.length === 0) return [];
  const listed = await containerOf(docker, task, from, cancellation);
  const old =
    listed && (await callOptional(() => docker.getContainer(listed.Id).inspect(), cancellation));
  if (old === undefined) return undefined;
  const missed: ContainerMount[] = [];
  for (const mount of old.Mounts) {
    const { Name: name = '', Destination: target } = mount;
    const isReplaced = own.some(({ Name, Destination }) => Destination === target && Name !== name);
    if (isReplaced && ANONYMOUS.test(name) && (await detectWrites(mount, old))) missed.push(mount);
  }
  return missed;
}

/** The spec with another container's volumes at their paths. */
export function withVolumes(
  spec: ContainerSpec,
  volumes: readonly ContainerMount[],
): ContainerSpec {
  if (volumes.length === 0) return spec;
  const inherited = volumes.map(({ Name: source = '', Destination: target }) => {
    const asked = spec.mounts.find((mount) => cleanPath(mount.target) === target);
    return { ...(asked ?? Mount.create({ type: MountType.VOLUME, target })), source };
  });
  const others = spec.mounts.filter((mount) => inherited.every((m) => m.target !== mount.target));
  const earlier = spec.labels[INHERITED_LABEL]?.split(',') ?? [];
  const names = [...earlier, ...inherited.map(({ source }) => source)].join(',');
  return {
    ...spec,
    mounts: [...others, ...inherited],
    labels: { ...spec.labels, [INHERITED_LABEL]: names },
  };
}

/** @throws TemporaryError while another task runs on a volume that this container has taken over */
export async function requireSoleUser(
  docker: Docker,
  container: Container,
  cancellation: Cancellation,
): Promise<void> {
  const volume = inheritedBy(container);
  if (volume.length === 0) return;
  const filters = { label: [TASK_ID_LABEL], volume };
  const running = await listRunning(docker, { filters }, cancellation);
  const other = running.find(({ Id }) => Id !== container.Id);
  if (other === undefined) return;
  throw new TemporaryError(
    `waiting for task ${other.Labels[TASK_ID_LABEL]} to stop: it still uses this task's anonymous volumes`,
  );
}

/** Removes a container with its anonymous volumes and unpacked archives, except those that are kept or that another container still mounts. */
export async function removeContainer(docker: Docker, container: Container): Promise<void> {
  const kept = await writtenAmong(docker, container.Mounts);
  await ignoring(
    [404],
    call(() => docker.getContainer(container.Id).remove({ v: kept.length === 0, force: true })),
  );
  const unpacked = container.Mounts.flatMap(({ Name = '' }) =>
    Name.startsWith(UNPACKED_VOLUME_PREFIX) ? Name : [],
  );
  // The engine removes either all of a container's own anonymous volumes, or none.
  const unused =
    kept.length === 0
      ? inheritedBy(container)
      : container.Mounts.flatMap(({ Name = '' }) =>
          ANONYMOUS.test(Name) && !kept.includes(Name) ? Name : [],
        );
  for (const name of [...unused, ...unpacked]) await removeUnlessMounted(docker, name);
  await removeOwnUnwritten(docker, container);
}
