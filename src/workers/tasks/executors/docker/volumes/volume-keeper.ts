/** Lists, watches and deletes the engine's named and kept anonymous volumes for the node's reports and orders (VAPI9, VAPI11, FOR3). */
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  NO_STORAGE,
  type NodeStorage,
  type NodeVolume,
  REPORTED_VOLUMES_MAX,
  type VolumeRequest,
} from '../../../../../shared/lanes/volumes.ts';
import {
  DIRECTORY_LABEL,
  type VolumeMarker,
} from '../../../../../shared/model/data/volume-marker.ts';
import { UNPACKED_VOLUME_PREFIX } from '../../../../../shared/model/data/sent-archives.ts';
import { stackOf } from '../../../../../shared/stack/labels.ts';
import { call, EngineError, ignoring } from '../../../../../shared/host/docker/calls.ts';
import type { EngineClient } from '../../../../../shared/host/docker/client.ts';
import { removeEndedTasks } from '../../../../../shared/host/docker/ended-tasks.ts';
import {
  measure,
  readMarker,
  rememberedMarker,
} from '../../../../../shared/host/docker/volume-files.ts';
import { Pool } from '../../../../../shared/host/pool/pool.ts';
import { configuredPool, removeVolume } from '../../../../../shared/host/pool/volumes.ts';
import { TASK_ID_LABEL } from '../../../../../shared/model/names.ts';
import {
  type LocalData,
  localDataOf,
  pooledDataPath,
} from '../../../../../shared/model/data/pool.ts';
import { eventOf } from '../events.ts';
import { composeStartIn } from '../../../../../shared/model/data/compose-copies.ts';
import { listForeignContainers, useOfVolume } from './foreign-containers.ts';
import { previewArchive } from '../sent/preview.ts';
import { ANONYMOUS } from '../../../../../shared/model/data/node-data.ts';
import { isMarkedWritten } from '../../../../../shared/host/docker/written-volumes.ts';

const CALL_TIMEOUT_MS = 30_000;
const MEASURE_EVERY_MS = 60_000;
/** Between the end of the event stream and the next attempt. */
const REWATCH_MS = 2000;
/** The tasks of a service that was just removed may still be stopping. */
const IN_USE = { attempts: 60, pauseMs: 500 } as const;

type Volume = {
  readonly composeStartedMs: number;
  readonly name: string;
  readonly isLocal: boolean;
  readonly isPooled: boolean;
  readonly key: string | undefined;
  readonly stack: string;
  /** Its `_data` directory, in the engine's view of the file system. */
  readonly path: string;
  readonly marker: VolumeMarker | undefined;
};

export class VolumeKeeper {
  readonly #docker: EngineClient;
  readonly #markersDir: string | undefined;
  readonly #onChange: () => void;
  /** By volume name; undefined for a volume that is too large to measure. */
  readonly #sizes = new Map<string, number | undefined>();
  readonly #closing = new AbortController();
  readonly #timer: NodeJS.Timeout;
  #isWatching = false;
  #containers: NodeStorage['containers'] = [];
  /** Counts the events of containers that are not tasks. Without one, they are not listed again. */
  #events = 1;
  #listedEvents = 0;

  /** @param markersDir where the executor remembers the markers that it has written */
  constructor(docker: EngineClient, markersDir: string | undefined, onChange: () => void) {
    this.#docker = docker;
    this.#markersDir = markersDir;
    this.#onChange = onChange;
    this.#timer = setInterval(() => {
      this.#sizes.clear();
      // A restarted task takes over its anonymous volumes.
      if (this.#containers.some(({ mounts }) => mounts.some(({ taskId }) => taskId !== '')))
        this.#events += 1;
      this.#changed();
    }, MEASURE_EVERY_MS);
  }

  close(): void {
    clearInterval(this.#timer);
    this.#closing.abort();
  }

  async answer(request: VolumeRequest): Promise<NodeStorage> {
    if (request.op === 'list')
      return { volumes: await this.#list(request.withSizes), containers: await this.#foreign() };
    if (request.op === 'preview') {
      const changes = await previewArchive(this.#docker, request.archive, this.#deadline());
      return { ...NO_STORAGE, changes };
    }
    await this.#delete(request.name, request.recordId);
    return NO_STORAGE;
  }

  async #foreign(): Promise<NodeStorage['containers']> {
    const events = this.#events;
    if (events !== this.#listedEvents) {
      this.#containers = await listForeignContainers(this.#docker, this.#deadline());
      this.#listedEvents = events;
    }
    return this.#containers;
  }

  #changed(): void {
    if (!this.#closing.signal.aborted) this.#onChange();
  }

  async #list(withSizes: boolean): Promise<NodeVolume[]> {
    if (!this.#isWatching) void this.#watch();
    const listed: NodeVolume[] = [];
    const volumes = (await this.#volumes()).slice(0, REPORTED_VOLUMES_MAX + 1);
    for (const { name, isLocal, isPooled, key, stack, path, marker, composeStartedMs } of volumes) {
      const isMeasured =
        withSizes && (marker !== undefined || ANONYMOUS.test(name) || (isLocal && stack !== ''));
      // A move or a failover creates an empty volume, and fills it a moment later.
      const isKnown = this.#sizes.has(name) && this.#sizes.get(name) !== 0;
      if (isMeasured && !isKnown) this.#sizes.set(name, await measure(path));
      // Of any other volume, placement only needs to know whether it is an empty namesake.
      const isEmpty = withSizes && !isMeasured && isLocal && (await measure(path, 0)) === 0;
      const bytes = isEmpty ? 0 : ((isMeasured ? this.#sizes.get(name) : undefined) ?? -1);
      listed.push({
        name,
        isLocal,
        ...(isPooled && { isPooled }),
        ...(key !== undefined && { key }),
        ...(composeStartedMs > 0 && { composeStartedMs }),
        stack,
        recordId: marker?.record ?? '',
        epoch: marker?.epoch ?? 0,
        bytes,
      });
    }
    return listed;
  }

  /** When the stream ends, a change is announced: the list that follows watches again, or reports the error. */
  async #watch(): Promise<void> {
    this.#isWatching = true;
    const { signal } = this.#closing;
    // A marker is written just before the mount.
    const filters = JSON.stringify({
      type: ['volume', 'container', 'network'],
      event: ['create', 'destroy', 'mount', 'start', 'die', 'stop', 'rename'],
    });
    const follow = async (): Promise<void> => {
      const events = await this.#docker.getEvents({ filters, abortSignal: signal });
      this.#events += 1;
      this.#changed();
      for await (const line of createInterface({ input: events })) {
        const { Type, Actor } = eventOf(line);
        if (TASK_ID_LABEL in (Actor?.Attributes ?? {})) continue;
        if (Type === 'container') {
          // Docker 20.10 sends an event before it updates its list. An inspection waits for the update.
          const container = this.#docker.getContainer(Actor?.ID ?? '');
          await ignoring(
            [404, 500],
            call(() => container.inspect({ abortSignal: this.#deadline() })),
          );
        }
        if (Type !== 'volume') this.#events += 1;
        this.#changed();
      }
    };
    await Promise.allSettled([follow()]);
    await sleep(REWATCH_MS, undefined, { ref: false });
    this.#isWatching = false;
    this.#changed();
  }

  #deadline(): AbortSignal {
    return AbortSignal.any([this.#closing.signal, AbortSignal.timeout(CALL_TIMEOUT_MS)]);
  }

  /** Those with a marker first. */
  async #volumes(): Promise<Volume[]> {
    const listed = await call(() => this.#docker.listVolumes({ abortSignal: this.#deadline() }));
    const volumes: Volume[] = [];
    for (const found of listed.Volumes ?? []) {
      const { Name: name, Labels } = found;
      if (DIRECTORY_LABEL in (Labels ?? {})) continue;
      if (name.startsWith(UNPACKED_VOLUME_PREFIX)) continue;
      const data = localDataOf(found);
      const [isLocal, path] = [data !== undefined, data?.path ?? found.Mountpoint];
      const stack = stackOf({ spec: { annotations: { labels: Labels ?? {} } } }) ?? '';
      // A program may first write when it stops, too late for a report to the removal of its stack.
      if (ANONYMOUS.test(name) && stack === '' && !(await isMarkedWritten(path))) continue;
      volumes.push({
        name,
        isLocal,
        isPooled: data?.poolRoot !== undefined,
        key: isLocal ? undefined : useOfVolume(name, found)?.key,
        stack,
        composeStartedMs: composeStartIn(Labels ?? {}),
        path,
        marker: data && (await this.#markerOf(name, data)),
      });
    }
    return volumes.toSorted(
      (a, b) =>
        Number(a.marker === undefined) - Number(b.marker === undefined) ||
        (a.name < b.name ? -1 : 1),
    );
  }

  /** A pool that is not mounted may have the newest data of a volume, which the leader must not overlook. */
  async #markerOf(name: string, { path, poolRoot }: LocalData): Promise<VolumeMarker | undefined> {
    if (poolRoot === undefined || (await new Pool(poolRoot).isMounted())) return readMarker(path);
    return this.#markersDir === undefined ? undefined : rememberedMarker(this.#markersDir, name);
  }

  /** `docker volume rm` leaves a pooled volume's data, and so does a crash during a removal. */
  async #deleteLeftData(name: string, recordId: string): Promise<void> {
    const pool = await configuredPool(this.#docker);
    if (pool === undefined) return;
    const marker = await readMarker(pooledDataPath(pool.dockerRoot, name));
    if (marker?.record === recordId) await this.#remove(name);
  }

  async #delete(name: string, recordId: string): Promise<void> {
    for (let attempt = 1; ; attempt += 1) {
      // Checked at each attempt: a new service may have taken the volume over meanwhile.
      const volume = (await this.#volumes()).find((each) => each.name === name);
      if (volume === undefined) return this.#deleteLeftData(name, recordId);
      await this.#checkOwner(volume, recordId);
      try {
        await this.#remove(name);
        this.#sizes.delete(name);
        return;
      } catch (error) {
        const isInUse = error instanceof EngineError && error.statusCode === 409;
        if (!isInUse || attempt === IN_USE.attempts) throw error;
      }
      await sleep(IN_USE.pauseMs, undefined, { signal: this.#closing.signal });
    }
  }

  /** @throws Error unless the volume holds the record's data, as far as this worker can tell */
  async #checkOwner({ name, isLocal, marker }: Volume, recordId: string): Promise<void> {
    if (!isLocal) throw new Error('the volume there has another driver or driver options');
    if (marker !== undefined && marker.record !== recordId) {
      throw new Error('the volume there belongs to another record');
    }
    if (marker !== undefined || this.#markersDir === undefined) return;
    if ((await rememberedMarker(this.#markersDir, name))?.record === recordId) {
      throw new Error('the volume there was deleted and created again, and may hold other data');
    }
  }

  /** Deletes a volume, after the containers of ended tasks that still refer to it. */
  async #remove(name: string): Promise<void> {
    const docker = this.#docker;
    const abortSignal = this.#deadline();
    await removeEndedTasks(docker, name, abortSignal);
    await removeVolume({ docker, name, abortSignal });
  }
}
