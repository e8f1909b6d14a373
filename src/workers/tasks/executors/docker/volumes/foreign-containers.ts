/** Finds the engine's containers that are not tasks, and the data that they can write to (FOR1, FOR3). */
import type Docker from 'dockerode';
import { call } from '../../../../../shared/host/docker/calls.ts';
import { listRunning } from '../../../../../shared/host/docker/list-running.ts';
import type { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import { COMPANION } from '../../../../../shared/model/nodes/companion.ts';
import { type DataUse, declaredTaskData, isWithin } from '../../../../../shared/model/data/data.ts';
import { REPORTED_CONTAINERS_MAX, sharesWrites } from '../../../../../shared/stack/foreign-data.ts';
import { TASK_ID_LABEL } from '../../../../../shared/model/names.ts';
import { MOUNT_REPORT_LIMITS, ANONYMOUS } from '../../../../../shared/model/data/node-data.ts';
import { type InspectedVolume, localDataOf } from '../../../../../shared/model/data/pool.ts';
import { Task } from '../../../../../shared/wire/gen/objects.ts';
import { type Annotations, type Mount, MountType } from '../../../../../shared/wire/gen/types.ts';
import type {
  ComposeDetails,
  ForeignContainer,
  ForeignMount,
} from '../../../../../shared/wire/gen/volumes.ts';
import type { Init } from '../../../../../shared/wire/runtime.ts';
import type { ContainerMount } from '../../../../../shared/host/docker/written-volumes.ts';
import { COMPOSE_LABELS } from '../../../../../shared/model/data/compose-copies.ts';
import { composeDetailsOf } from './compose-details.ts';
import { dataPathsOf } from './mount-facts.ts';

const { project: PROJECT_LABEL, service: SERVICE_LABEL } = COMPOSE_LABELS;

/** @param mounts without templates */
export const usesOfMounts = (mounts: readonly Init<Mount>[]): readonly DataUse[] =>
  declaredTaskData(Task.create({ spec: { runtime: { case: 'container', value: { mounts } } } }));

/** The data behind one of the engine's volumes. */
export function useOfVolume(
  source: string,
  found: InspectedVolume | undefined,
): DataUse | undefined {
  const isLocal = found === undefined || localDataOf(found) !== undefined;
  const driverConfig = { name: found?.Driver ?? '', options: isLocal ? {} : (found.Options ?? {}) };
  return usesOfMounts([{ type: MountType.VOLUME, source, volumeOptions: { driverConfig } }])[0];
}

const isTask = ({ Labels }: Docker.ContainerInfo): boolean => TASK_ID_LABEL in Labels;

const runs = ({ State }: Docker.ContainerInfo): boolean =>
  ['running', 'paused', 'restarting'].includes(State);

/** Legacy links add names such as `/web/db`. A container that is being removed may have none. */
const nameOf = ({ Names, Id }: Docker.ContainerInfo): string =>
  Names?.find((name) => name.lastIndexOf('/') === 0)?.slice(1) ?? Id;

const keysOf = async ({ kind, key }: DataUse): Promise<readonly string[]> =>
  kind === 'directory' ? await dataPathsOf(key) : [key];

async function describeMount(
  { Type, Name: volume = '', Source, Destination: target, RW }: ContainerMount,
  volumes: readonly Docker.VolumeInspectInfo[],
  tasks: readonly Docker.ContainerInfo[],
): Promise<ForeignMount[]> {
  if (!RW || (Type !== 'bind' && Type !== 'volume')) return [];
  if (ANONYMOUS.test(volume)) {
    const owner = tasks.find(({ Mounts }) => Mounts.some(({ Name }) => Name === volume));
    const taskId = owner?.Labels[TASK_ID_LABEL] ?? '';
    return [{ kind: 'anonymous', key: volume, volume, target, taskId }];
  }
  // A bind mount may reach into a volume's directory.
  const found = volumes.find(({ Name, Mountpoint }) =>
    Type === 'bind' ? Mountpoint !== '' && isWithin(Source, Mountpoint) : Name === volume,
  );
  const use =
    Type === 'bind'
      ? usesOfMounts([{ type: MountType.BIND, source: Source }])[0]
      : useOfVolume(volume, found);
  if (use === undefined) return [];
  const mount = { kind: use.kind, volume: found?.Name ?? volume, target, taskId: '' };
  return (await keysOf(use)).map((key) => ({ ...mount, key }));
}

async function describe(
  docker: Docker,
  listed: readonly Docker.ContainerInfo[],
  abortSignal: AbortSignal,
  details?: ReadonlyMap<string, ComposeDetails>,
): Promise<ForeignContainer[]> {
  const foreign = listed
    .filter((each) => !isTask(each) && nameOf(each) !== COMPANION.name)
    .filter((each) => runs(each) || PROJECT_LABEL in each.Labels)
    .toSorted((a, b) => Number(runs(b)) - Number(runs(a)));
  if (foreign.length === 0) return [];
  const volumes = (await call(() => docker.listVolumes({ abortSignal }))).Volumes ?? [];
  const tasks = listed.filter((each) => isTask(each) && runs(each));
  const { pathLength, targets } = MOUNT_REPORT_LIMITS;
  const containers: ForeignContainer[] = [];
  for (const each of foreign) {
    const found = await Promise.all(
      (each.Mounts ?? []).map((m) => describeMount(m, volumes, tasks)),
    );
    // The engine lists mounts in random order, and an unchanged report is not sent.
    const mounts = found
      .flat()
      .filter(({ key, target }) => Math.max(key.length, target.length) <= pathLength)
      .toSorted((a, b) => Number(a.target > b.target) - Number(a.target < b.target))
      .slice(0, targets);
    const { [PROJECT_LABEL]: project = '', [SERVICE_LABEL]: service = '' } = each.Labels;
    const [name, compose] = [nameOf(each), details?.get(each.Id)];
    if (mounts.length > 0 || compose !== undefined)
      containers.push({ name, project, service, isRunning: runs(each), mounts, compose });
  }
  return containers;
}

/** The running ones with data, and all of Compose. If there are too many, those without data are left out first. */
export async function listForeignContainers(
  docker: Docker,
  abortSignal: AbortSignal,
): Promise<readonly ForeignContainer[]> {
  const listed = await call(() => docker.listContainers({ all: true, abortSignal }));
  const ofCompose = listed.filter((each) => !isTask(each) && PROJECT_LABEL in each.Labels);
  const details = await composeDetailsOf(docker, ofCompose, abortSignal);
  return (await describe(docker, listed, abortSignal, details))
    .toSorted((a, b) => Number(b.mounts.length > 0) - Number(a.mounts.length > 0))
    .slice(0, REPORTED_CONTAINERS_MAX);
}

/** A container that is not a task, and is writing to some of this data right now. */
export async function findForeignWriter(
  docker: Docker,
  uses: readonly DataUse[],
  service: Annotations,
  cancellation: Cancellation,
): Promise<{ readonly container: ForeignContainer; readonly use: DataUse } | undefined> {
  const listed = await call(() => docker.listContainers(), cancellation);
  for (const container of await describe(docker, listed, cancellation.signal)) {
    for (const use of uses) {
      const keys = await keysOf(use);
      if (!keys.some((key) => sharesWrites(container, { ...use, key }, service))) continue;
      const id = listed.filter((each) => nameOf(each) === container.name).map(({ Id }) => Id);
      const running = await listRunning(docker, { filters: { id } }, cancellation);
      if (running.length > 0) return { container, use };
    }
  }
  return undefined;
}
