/** Checks on a task's data: it is the right data (VAPI15, GONE1), and has no other writer (VAPI16, FOR1). */
import { mkdir } from 'node:fs/promises';
import type Docker from 'dockerode';
import {
  EPOCH_LABEL,
  FIRST_USE_LABEL,
  GUARD_OPTION,
  missingDirectoryText,
  missingVolumeText,
  RECORD_LABEL,
} from '../../../../../shared/model/data/volume-guard.ts';
import { parseMarker, type VolumeMarker } from '../../../../../shared/model/data/volume-marker.ts';
import { isLocalVolume } from '../../../../../shared/model/data/volumes.ts';
import type { Mount } from '../../../../../shared/wire/gen/types.ts';
import type { EndingAmong } from '../../executor.ts';
import type { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import { FatalError, TemporaryError } from '../../../../../shared/host/tasks/errors.ts';
import { callOptional } from '../../../../../shared/host/docker/calls.ts';
import { listRunning } from '../../../../../shared/host/docker/list-running.ts';
import { TASK_ID_LABEL } from '../../../../../shared/model/names.ts';
import { Pool } from '../../../../../shared/host/pool/pool.ts';
import { configuredPool } from '../../../../../shared/host/pool/volumes.ts';
import { localDataOf, POOL_LABEL } from '../../../../../shared/model/data/pool.ts';
import { createInPool, requireCurrentMount, requirePool } from './pooled-volumes.ts';
import { NODE_ID_LABEL } from '../settings.ts';
import { exists, replacedAtMs, type VolumeMarkers } from './volume-markers.ts';
import { hasBridgesHere } from '../../../../../shared/host/docker/reach.ts';
import type { DataUse } from '../../../../../shared/model/data/data.ts';
import { mountLabel } from '../../../../../shared/model/data/mount-labels.ts';
import { BIND_LABEL } from '../../../../../shared/model/data/node-data.ts';
import { isRun } from '../../../../../shared/model/services/runs.ts';
import { foreignWaitText, foreignWriterText } from '../../../../../shared/stack/foreign-data.ts';
import type { Task } from '../../../../../shared/wire/gen/objects.ts';
import { findForeignWriter } from './foreign-containers.ts';

type TaskVolume = {
  readonly name: string;
  readonly writes: boolean;
  /** The task must not start unless the volume exists with its data. */
  readonly isGuarded: boolean;
  readonly isRecorded: boolean;
  readonly marker: VolumeMarker | undefined;
  /** The labels of a new volume that belongs in the node's pool; undefined for any other. */
  readonly poolLabels: Readonly<Record<string, string>> | undefined;
};

/** One task's data, its local named volumes, and what messages call its node. */
export type TaskVolumes = {
  readonly task: Task;
  readonly uses: readonly DataUse[];
  readonly hostname: string;
  readonly volumes: readonly TaskVolume[];
};

const without = (
  record: Readonly<Record<string, string>>,
  ...keys: string[]
): Record<string, string> =>
  Object.fromEntries(Object.entries(record).filter(([key]) => !keys.includes(key)));

/** The engine would store these labels with the volume, where they would go stale. */
const LEADER_LABELS = [RECORD_LABEL, EPOCH_LABEL, POOL_LABEL];

export function withoutRecordLabels(mount: Mount): Mount {
  const options = mount.volumeOptions;
  if (options === undefined) return mount;
  return {
    ...mount,
    volumeOptions: { ...options, labels: without(options.labels, ...LEADER_LABELS) },
  };
}

function withoutGuard(mount: Mount): Mount {
  const options = mount.volumeOptions;
  if (options?.driverConfig === undefined) return mount;
  const driverConfig = {
    ...options.driverConfig,
    options: without(options.driverConfig.options, GUARD_OPTION),
  };
  return { ...mount, volumeOptions: { ...options, driverConfig } };
}

export function volumesOf(mounts: readonly Mount[]): readonly TaskVolume[] {
  return mounts
    .filter((mount) => isLocalVolume(withoutGuard(mount)))
    .map(({ source, readonly, volumeOptions }) => {
      const labels = volumeOptions?.labels ?? {};
      return {
        name: source,
        writes: !readonly,
        isGuarded: Object.hasOwn(volumeOptions?.driverConfig?.options ?? {}, GUARD_OPTION),
        isRecorded: RECORD_LABEL in labels,
        poolLabels: POOL_LABEL in labels ? without(labels, ...LEADER_LABELS) : undefined,
        marker: parseMarker(
          JSON.stringify({ record: labels[RECORD_LABEL], epoch: Number(labels[EPOCH_LABEL]) }),
        ),
      };
    });
}

export type VolumeChecksOptions = {
  readonly docker: Docker;
  readonly nodeId: string;
  readonly markers: VolumeMarkers | undefined;
  readonly endingAmong: EndingAmong | undefined;
};

export class VolumeChecks {
  readonly #options: VolumeChecksOptions;

  constructor(options: VolumeChecksOptions) {
    this.#options = options;
  }

  /** @throws FatalError if a guarded volume is gone, or was replaced */
  async requireData({ volumes, hostname }: TaskVolumes, cancellation: Cancellation): Promise<void> {
    for (const { name, isGuarded, marker } of volumes) {
      if (!isGuarded) continue;
      const path = await this.#pathOf(name, cancellation);
      const isMissing =
        path === undefined ||
        (await this.#options.markers?.isDeleted(name, path)) === true ||
        (marker !== undefined &&
          (await this.#options.markers?.isReplaced({ name, path, marker })) === true);
      if (isMissing) throw new FatalError(missingVolumeText(name, hostname));
    }
  }

  /** Call first: without its pool, a volume would look deleted. @throws FatalError if a volume's pool cannot be used */
  async requirePools(task: TaskVolumes, cancellation: Cancellation): Promise<void> {
    for (const volume of await this.#onPoolHost(task, cancellation))
      await requirePool(volume, task.hostname);
  }

  /** Only before a start: an update keeps the old task, and so its mount, until the new one has prepared. */
  async requireCurrentMounts(task: TaskVolumes, cancellation: Cancellation): Promise<void> {
    for (const volume of await this.#onPoolHost(task, cancellation))
      await requireCurrentMount(volume);
  }

  /** The task's existing volumes; none if the host has no pool. */
  async #onPoolHost(
    { volumes }: TaskVolumes,
    cancellation: Cancellation,
  ): Promise<readonly Docker.VolumeInspectInfo[]> {
    if (volumes.length === 0 || (await configuredPool(this.#options.docker)) === undefined)
      return [];
    const found = await Promise.all(volumes.map(({ name }) => this.#inspect(name, cancellation)));
    return found.filter((volume) => volume !== undefined);
  }

  /** The engine would create them in its own directory. */
  async createPooled({ volumes }: TaskVolumes, cancellation: Cancellation): Promise<void> {
    for (const { name, poolLabels: labels } of volumes)
      if (labels !== undefined)
        await createInPool(this.#options.docker, { name, labels }, cancellation);
  }

  /** After `volume reset`, the engine may still list a volume whose directory is gone, and cannot mount it. */
  async repair({ volumes }: TaskVolumes, cancellation: Cancellation): Promise<void> {
    for (const { name } of volumes.filter(
      ({ isGuarded, isRecorded }) => isRecorded && !isGuarded,
    )) {
      const volume = await this.#inspect(name, cancellation);
      if (volume === undefined) continue;
      const { path = volume.Mountpoint, poolRoot } = localDataOf(volume) ?? {};
      if (poolRoot !== undefined) await new Pool(poolRoot).createData(name);
      else if ((await this.#options.markers?.isDeleted(name, path)) === true)
        await mkdir(path, { recursive: true });
    }
  }

  /** @throws FatalError if starting the task's container again would create a directory that it has written to */
  async requireDirectories({ task, uses, hostname }: TaskVolumes): Promise<void> {
    if (task.serviceAnnotations.labels[BIND_LABEL] === 'unpinned') return;
    for (const { key, target, writes, mount } of uses) {
      // The container may be from when the leader still allowed that.
      const wasAllowed =
        mountLabel(task.serviceAnnotations.labels, 'createPath', target) === 'true';
      if (!wasAllowed && !(writes && mount?.bindOptions?.createmountpoint === true)) continue;
      if ((await exists(key)) === false && (await hasBridgesHere(this.#options.docker)))
        throw new FatalError(missingDirectoryText(key, hostname));
    }
  }

  /** Why the task may not be the first to start on its data; undefined if it may. */
  async composeObstacle(
    { task, uses, volumes, hostname }: TaskVolumes,
    cancellation: Cancellation,
  ): Promise<Error | undefined> {
    const { docker, markers } = this.#options;
    const targets = task.annotations.labels[FIRST_USE_LABEL]?.split('\n') ?? [];
    const first: DataUse[] = [];
    for (const use of uses.filter(({ target }) => targets.includes(target))) {
      const marker = volumes.find(({ name }) => name === use.key)?.marker;
      if (marker === undefined || (await markers?.hasMarked(use.key, marker)) !== true)
        first.push(use);
    }
    if (first.length === 0) return undefined;
    const writer = await findForeignWriter(docker, first, task.serviceAnnotations, cancellation);
    if (writer === undefined) return undefined;
    // A rejected task would be replaced on another node, without the data. A run is not replaced.
    return isRun(task.serviceAnnotations)
      ? new FatalError(foreignWriterText(writer.container, writer.use, hostname))
      : new TemporaryError(foreignWaitText(writer.container, writer.use, hostname));
  }

  /** Call after the container, and so each of its volumes, has been created. */
  async mark({ volumes }: TaskVolumes, cancellation: Cancellation): Promise<void> {
    const { markers } = this.#options;
    for (const { name, marker } of volumes) {
      if (markers === undefined || marker === undefined) continue;
      const path = await this.#pathOf(name, cancellation);
      if (path !== undefined) await markers.mark({ name, path, marker });
    }
  }

  /** When the data of one of the volumes was last replaced; 0 if never. */
  async lastReplacedMs({ volumes }: TaskVolumes, cancellation: Cancellation): Promise<number> {
    let lastMs = 0;
    for (const { name, marker } of volumes) {
      const path = (marker?.epoch ?? 1) > 1 ? await this.#pathOf(name, cancellation) : undefined;
      if (path !== undefined) lastMs = Math.max(lastMs, await replacedAtMs(path));
    }
    return lastMs;
  }

  /** @throws TemporaryError while a task that this node is ending still writes to one of the volumes */
  async requireNoOldWriter(
    { task: { id: taskId }, volumes }: TaskVolumes,
    cancellation: Cancellation,
  ): Promise<void> {
    const { docker, nodeId, endingAmong } = this.#options;
    const names = volumes.filter(({ writes }) => writes).map(({ name }) => name);
    if (names.length === 0 || endingAmong === undefined) return;
    const filters = { label: [`${NODE_ID_LABEL}=${nodeId}`, TASK_ID_LABEL], volume: names };
    const running = await listRunning(docker, { filters }, cancellation);
    const written = new Map<string, string>();
    for (const { Labels, Mounts } of running) {
      const name = Mounts.find(({ Name = '', RW }) => RW && names.includes(Name))?.Name;
      if (name !== undefined) written.set(Labels[TASK_ID_LABEL] ?? '', name);
    }
    // After a restart of the worker, the task itself may be running already.
    if (written.size === 0 || written.has(taskId)) return;
    const [old] = await endingAmong([...written.keys()], taskId);
    if (old === undefined) return;
    throw new TemporaryError(
      `waiting for task ${old} to stop: it still writes to volume ${written.get(old)}`,
    );
  }

  /** Undefined if the volume does not exist. */
  async #pathOf(name: string, cancellation: Cancellation): Promise<string | undefined> {
    const volume = await this.#inspect(name, cancellation);
    return volume && (localDataOf(volume)?.path ?? volume.Mountpoint);
  }

  #inspect(
    name: string,
    cancellation: Cancellation,
  ): Promise<Docker.VolumeInspectInfo | undefined> {
    const volume = this.#options.docker.getVolume(encodeURIComponent(name));
    return callOptional(() => volume.inspect(), cancellation);
  }
}
