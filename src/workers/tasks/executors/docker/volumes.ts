/** Checks on a task's local named volumes: the right data (VAPI15), and no other writer (VAPI16). */
import type Docker from 'dockerode';
import {
  EPOCH_LABEL,
  GUARD_OPTION,
  missingVolumeText,
  RECORD_LABEL,
} from '../../../../shared/model/volume-guard.ts';
import { parseMarker, type VolumeMarker } from '../../../../shared/model/volume-marker.ts';
import { isLocalVolume } from '../../../../shared/model/volumes.ts';
import type { Mount } from '../../../../shared/wire/gen/types.ts';
import type { EndingAmong } from '../executor.ts';
import type { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import { FatalError, TemporaryError } from '../../../../shared/host/tasks/errors.ts';
import { callOptional } from '../../../../shared/host/docker/calls.ts';
import { listRunning } from '../../../../shared/host/docker/list-running.ts';
import { TASK_ID_LABEL } from '../../../../shared/model/names.ts';
import { NODE_ID_LABEL } from './settings.ts';
import type { VolumeMarkers } from './volume-markers.ts';

type TaskVolume = {
  readonly name: string;
  readonly writes: boolean;
  /** The task must not start unless the volume exists with its data. */
  readonly isGuarded: boolean;
  readonly marker: VolumeMarker | undefined;
};

/** One task's local named volumes, and what messages call its node. */
export type TaskVolumes = {
  readonly taskId: string;
  readonly hostname: string;
  readonly volumes: readonly TaskVolume[];
};

const without = (
  record: Readonly<Record<string, string>>,
  ...keys: string[]
): Record<string, string> =>
  Object.fromEntries(Object.entries(record).filter(([key]) => !keys.includes(key)));

/** The engine would store these labels with the volume, where they would go stale. */
export function withoutRecordLabels(mount: Mount): Mount {
  const options = mount.volumeOptions;
  if (options === undefined) return mount;
  return {
    ...mount,
    volumeOptions: { ...options, labels: without(options.labels, RECORD_LABEL, EPOCH_LABEL) },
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
        (marker !== undefined &&
          (await this.#options.markers?.isReplaced({ name, path, marker })) === true);
      if (isMissing) throw new FatalError(missingVolumeText(name, hostname));
    }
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

  /** @throws TemporaryError while a task that this node is ending still writes to one of the volumes */
  async requireNoOldWriter(
    { taskId, volumes }: TaskVolumes,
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
    const volume = this.#options.docker.getVolume(encodeURIComponent(name));
    return (await callOptional(() => volume.inspect(), cancellation))?.Mountpoint;
  }
}
