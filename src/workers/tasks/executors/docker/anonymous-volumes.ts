/**
 * Hands a container's anonymous volumes to the task that restarts it (ANON1, ANON3). The engine counts the
 * containers that mount a volume, so the volume goes with the last of them.
 */
import type Docker from 'dockerode';
import { cleanPath } from '../../../../shared/model/docker-socket.ts';
import { VOLUMES_FROM_LABEL, VOLUMES_LOST_LABEL } from '../../../../shared/model/node-data.ts';
import { UNPACKED_VOLUME_PREFIX } from '../../../../shared/model/sent-archives.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import { Mount, MountType } from '../../../../shared/wire/gen/types.ts';
import type { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import { TemporaryError } from '../../../../shared/host/tasks/errors.ts';
import { call, ignoring } from '../../../../shared/host/docker/calls.ts';
import { listRunning } from '../../../../shared/host/docker/list-running.ts';
import { TASK_ID_LABEL } from '../../../../shared/model/names.ts';
import { NODE_ID_LABEL } from './settings.ts';

/** The volumes that a container has taken over. The engine treats them as named, and would keep them. */
const INHERITED_LABEL = 'com.skein.anonymous-volumes';

/** Engines name anonymous volumes like this. */
export const ANONYMOUS = /^[0-9a-f]{64}$/;

export type ContainerMount = {
  readonly Type: string;
  readonly Name?: string | undefined;
  readonly Source: string;
  readonly Destination: string;
  readonly RW: boolean;
};

type Container = {
  readonly Id: string;
  readonly Labels: Readonly<Record<string, string>>;
  readonly Mounts: readonly ContainerMount[];
};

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
  const label = [`${NODE_ID_LABEL}=${task.nodeId}`, `${TASK_ID_LABEL}=${from}`];
  const [old] = await call(
    () => docker.listContainers({ all: true, filters: { label } }),
    cancellation,
  );
  if (old === undefined)
    return { ...spec, labels: { ...spec.labels, [VOLUMES_LOST_LABEL]: 'true' } };
  const inherited = old.Mounts.filter((mount) => isAnonymous(mount, spec)).map(
    ({ Name: source = '', Destination: target }) => {
      const asked = spec.mounts.find((mount) => cleanPath(mount.target) === target);
      return { ...(asked ?? Mount.create({ type: MountType.VOLUME, target })), source };
    },
  );
  if (inherited.length === 0) return spec;
  const others = spec.mounts.filter((mount) => inherited.every((m) => m.target !== mount.target));
  const names = inherited.map(({ source }) => source).join(',');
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

/** Removes a container with its anonymous volumes and unpacked archives, except those that another container still mounts. */
export async function removeContainer(docker: Docker, container: Container): Promise<void> {
  await ignoring(
    [404],
    call(() => docker.getContainer(container.Id).remove({ v: true, force: true })),
  );
  const unpacked = container.Mounts.flatMap(({ Name = '' }) =>
    Name.startsWith(UNPACKED_VOLUME_PREFIX) ? Name : [],
  );
  for (const name of [...inheritedBy(container), ...unpacked]) {
    await ignoring(
      [404, 409],
      call(() => docker.getVolume(name).remove()),
    );
  }
}
