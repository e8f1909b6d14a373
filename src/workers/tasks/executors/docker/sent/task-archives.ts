/** Gives a task's container the directories and large files that a deploy has sent as archives (SENT1, SENT5, SENT6). */
import { access, constants, stat } from 'node:fs/promises';
import { join, posix } from 'node:path';
import type Docker from 'dockerode';
import { freeBuffer } from '../../../../../shared/kit/free-buffer.ts';
import { call } from '../../../../../shared/host/docker/calls.ts';
import {
  archiveWithout,
  EMPTY_DIRECTORY,
  packArchive,
  readOutline,
  unpackArchive,
} from '../../../../../shared/host/file-archive.ts';
import { ifExists } from '../../../../../shared/host/files.ts';
import type { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import {
  CancelledError,
  FatalError,
  TemporaryError,
} from '../../../../../shared/host/tasks/errors.ts';
import { whyOf } from '../../../../../shared/kit/why.ts';
import { isVolume } from '../../../../../shared/model/data/data.ts';
import { cleanPath, mountsOf } from '../../../../../shared/model/tasks/docker-socket.ts';
import { MOUNT_REPORT_LIMITS } from '../../../../../shared/model/data/node-data.ts';
import { localDataOf } from '../../../../../shared/model/data/pool.ts';
import { LABELS } from '../../../../../shared/model/labels/table.ts';
import { isRun } from '../../../../../shared/model/services/runs.ts';
import {
  archivesOf,
  DEFAULT_ORIGIN,
  isPart,
  type Origin,
  isSentDirectory,
  mayReceiveFiles,
  originOf,
  type Owner,
  UNPACKED_VOLUME_PREFIX,
} from '../../../../../shared/model/data/sent-archives.ts';
import type { PayloadSources } from '../../../../../shared/model/tasks/templates.ts';
import { millisOf } from '../../../../../shared/model/time.ts';
import { stackOf } from '../../../../../shared/stack/labels.ts';
import type { Task } from '../../../../../shared/wire/gen/objects.ts';
import { Mount, MountType, type SecretReference } from '../../../../../shared/wire/gen/types.ts';
import { containerUser } from '../container-user.ts';
import { overridesModes } from '../file-mounts.ts';
import { coverRunning } from './live-covers.ts';
import { digestOf } from '../../../../../shared/host/sent-manifest.ts';
import { type Active, SentVolume } from './sent-volume.ts';

const SERVICE_ID_LABEL = 'com.docker.swarm.service.id';
const KEPT_SHOWN_MAX = 10;
const LEAVE_LOCK_MS = 60_000;

/** Whether this process can write to the engine's volumes, and give files to any user. */
export async function canUnpack(dockerRootDir: string): Promise<boolean> {
  if (process.getuid?.() !== 0) return false;
  return access(join(dockerRootDir, 'volumes'), constants.W_OK).then(
    () => true,
    () => false,
  );
}

/** With `userns-remap`, the engine's directory is named after the host's IDs of root. */
export function baseOf(volumePath: string, { HostConfig }: Docker.ContainerInspectInfo): Owner {
  if (HostConfig.UsernsMode === 'host') return DEFAULT_ORIGIN;
  const [, uid = 0, gid = 0] = /\/(\d+)\.(\d+)\/volumes\/[^/]+\/_data$/.exec(volumePath) ?? [];
  return { uid: Number(uid), gid: Number(gid) };
}

/** The mount of a read-only directory does not have the owner, which matters only for private files. */
async function originIn(archive: Uint8Array | undefined): Promise<Origin> {
  const outline = archive === undefined ? [] : await readOutline(archive);
  const isPrivate = outline.some(({ mode }) => (mode & 0o004) === 0);
  return { ...DEFAULT_ORIGIN, ...(isPrivate && outline[0]?.owner) };
}

/** A container that starts as root may continue as the user who owns the directory on the deploying machine. */
export function claimOf(user: Owner, origin: Origin, writes: boolean): [Owner, rank: number] {
  if (user.uid === 0) return [origin, writes && origin.uid !== 0 ? 2 : 0];
  if (!writes) return [user, 1];
  return user.uid === origin.uid ? [origin, 4] : [user, 3];
}

export class TaskArchives {
  /** With a volume for each read-only directory, with large files joined, and without the archives' parts. */
  readonly sources: PayloadSources;
  /** In the container: its versions of the files that an archive has replaced. */
  readonly keptFiles: string[] = [];
  readonly #task: Task;
  readonly #archives: ReadonlyMap<string, readonly SecretReference[]>;
  readonly #secret: PayloadSources['secret'];
  /** The mounts that stand for a directory of the deploying machine. */
  readonly #directories: readonly Mount[];
  /** In the container: the key files that its read-only archives may have, but that it must not get (KEYF8). */
  readonly #withheld: readonly string[];
  #places: readonly Place[] = [];

  constructor(task: Task, sources: PayloadSources) {
    const { spec } = sources;
    this.#task = task;
    this.#secret = sources.secret;
    this.#archives = archivesOf(spec);
    this.#withheld = spec.labels[LABELS.withheld.key]?.split('\n') ?? [];
    const mounts = spec.mounts.map((mount) => this.#mountFor(mount));
    this.#directories = mounts.filter((mount) => this.#isDirectory(mount));
    const secrets = spec.secrets.filter((reference) => !isPart(reference));
    const secret: PayloadSources['secret'] = (id) => {
      const found = sources.secret(id);
      const file = secrets.find(({ secretId }) => secretId === id)?.target?.value.name ?? '';
      const archive = this.archiveAt(file);
      const data = archive && unpackArchive(archive)[0]?.data;
      return data === undefined ? found : { ...found, spec: { ...found.spec, data } };
    };
    const isUsed = this.#archives.size + this.#directories.length > 0;
    this.sources = isUsed ? { ...sources, secret, spec: { ...spec, mounts, secrets } } : sources;
  }

  #isDirectory(mount: Mount): boolean {
    return isSentDirectory(mount) || this.#archives.has(cleanPath(mount.target));
  }

  /** As with a bind mount, the image's files at the target stay hidden. */
  #mountFor(mount: Mount): Mount {
    const { source, target, volumeOptions } = mount;
    const parts = this.#archives.get(cleanPath(target));
    // The spec has a tmpfs for a read-only directory.
    if (parts !== undefined && source === '' && !isVolume(mount)) {
      // The replicas on a node share it. The user and the image decide who owns the files.
      const { runtime } = this.#task.spec;
      const runsAs = runtime?.case === 'container' && [runtime.value.image, runtime.value.user];
      const key = [this.#task.serviceId, runsAs, parts.map(({ secretId }) => secretId)];
      return Mount.create({
        type: MountType.VOLUME,
        source: UNPACKED_VOLUME_PREFIX + digestOf(JSON.stringify([...key, ...this.#withheld])),
        target,
        readonly: true,
        volumeOptions: { nocopy: true },
      });
    }
    if (volumeOptions === undefined || !this.#isDirectory(mount)) return mount;
    return { ...mount, volumeOptions: { ...volumeOptions, nocopy: true } };
  }

  archiveAt(target: string): Buffer | undefined {
    const parts = this.#archives.get(target);
    if (parts === undefined) return undefined;
    const archive = Buffer.concat(parts.map(({ secretId }) => this.#secret(secretId).spec.data));
    const keys = this.#withheld
      .filter((path) => path.startsWith(`${target}/`))
      .map((path) => posix.relative(target, path));
    return keys.length === 0 ? archive : archiveWithout(archive, keys);
  }

  /** Finds the volumes and creates their mount points. Until then, the engine may be unable to read the container's files. */
  async locate(docker: Docker, containerId: string, cancellation: Cancellation): Promise<void> {
    if (this.#directories.length === 0) return;
    const container = docker.getContainer(containerId);
    const found = await call(() => container.inspect(), cancellation);
    const places: Place[] = [];
    for (const mount of this.#directories) {
      const place = await localPlace(docker, placeOf(mount, found), cancellation);
      if (!this.#isOwn(mount) || !place.isLocal)
        throw failure(place, "it is not a local volume of one of the stack's directories");
      // An empty directory needs no particular node. Elsewhere it stays as the engine has created it.
      if (this.#archives.has(place.target) || (await canUnpack(join(place.path, '../../..'))))
        places.push(place);
    }
    for (const place of places.filter(({ mount }) => mount.readonly)) {
      for (const { below, source } of place.mountPoints) {
        const stats = source === undefined ? undefined : await ifExists(stat(source));
        const isFile = stats?.isDirectory() === false;
        await withVolume(docker, place, cancellation, (volume) =>
          volume.addMountPoint(below, isFile),
        );
      }
    }
    this.#places = places;
  }

  /** Call after `locate` and before the container starts, once no predecessor writes to its volumes. */
  async apply(docker: Docker, containerId: string, cancellation: Cancellation): Promise<void> {
    if (this.#places.length === 0) return;
    const user = await containerUser(docker, docker.getContainer(containerId), cancellation);
    this.keptFiles.length = 0;
    for (const place of this.#places) {
      const archive = this.archiveAt(place.target);
      await withVolume(docker, place, cancellation, async (volume) => {
        const active = await activeOn(docker, place.name, cancellation);
        await this.#fill(volume, place, { container: containerId, archive, user, active });
      });
      if (archive !== undefined) freeBuffer(archive);
    }
  }

  /**
   * Call once the container has ended. The files of a job that has completed stay for the services that await it.
   * @param inspect finds the container, also after a restart of the worker
   */
  async leave(
    docker: Docker,
    inspect: () => Promise<Docker.ContainerInspectInfo | undefined>,
    hasCompleted: boolean,
  ): Promise<void> {
    const shared = this.#directories.filter(
      ({ source, target }) =>
        !source.startsWith(UNPACKED_VOLUME_PREFIX) && this.#archives.has(cleanPath(target)),
    );
    const found = shared.length === 0 ? undefined : await inspect();
    if (found === undefined) return;
    const stays = hasCompleted && !isRun(this.#task.serviceAnnotations);
    for (const mount of shared) {
      const place = await localPlace(docker, placeOf(mount, found));
      const signal = AbortSignal.timeout(LEAVE_LOCK_MS);
      await using volume = await openVolume(docker, place, signal);
      await volume.leave(found.Id, stays ? undefined : () => activeOn(docker, place.name));
    }
  }

  async #fill(
    volume: SentVolume,
    { mount, target, mountPoints }: Place,
    { container, archive, user, active }: Filling,
  ): Promise<void> {
    const origin =
      originOf(mount) ??
      (overridesModes(this.sources.spec) ? await originIn(archive) : DEFAULT_ORIGIN);
    const [owner, rank] = claimOf(user, origin, !mount.readonly);
    const { serviceId: service, serviceAnnotations, meta, specVersion } = this.#task;
    // The directory is empty in this release, to which a rollback may have returned.
    const needs = {
      container,
      active,
      archive: archive ?? packArchive([{ ...EMPTY_DIRECTORY, mode: origin.mode }]),
      isRun: isRun(serviceAnnotations),
    };
    if (archive === undefined && !(await volume.knows(service))) {
      await volume.enter(needs);
      if (!mount.readonly && (await volume.isUnused(mountPoints.map(({ below }) => below))))
        await volume.give(volume.onHost(owner), origin.mode);
      return;
    }
    await volume.update({
      ...needs,
      task: { service, createdMs: millisOf(meta.createdAt), specVersion: specVersion?.index ?? 0 },
      claim: { ...volume.onHost(owner), rank, service: serviceAnnotations.name },
    });
    for (const path of await volume.keptPaths(KEPT_SHOWN_MAX - this.keptFiles.length))
      this.keptFiles.push(posix.join(target, path).slice(0, MOUNT_REPORT_LIMITS.pathLength));
  }

  /** A deployer may keep a mount that an admin has added, and must not write to it through an archive. */
  #isOwn({ source }: Mount): boolean {
    const stack = stackOf({ spec: { annotations: this.#task.serviceAnnotations } });
    if (source.startsWith(UNPACKED_VOLUME_PREFIX))
      return mountsOf(this.#task.spec).every((each) => each.source !== source);
    // A restore drill has anonymous volumes in the place of those without a backup.
    return source === '' || (stack !== undefined && mayReceiveFiles(source, stack));
  }
}

type Filling = {
  readonly container: string;
  readonly active: Active;
  readonly archive: Uint8Array | undefined;
  readonly user: Owner;
};

/** Where the engine has put a directory's volume. */
type Place = {
  readonly mount: Mount;
  readonly target: string;
  readonly name: string;
  readonly path: string;
  readonly base: Owner;
  /** Of the container's other mounts inside the directory. Only a bind mount has a source. */
  readonly mountPoints: readonly { readonly below: string; readonly source?: string }[];
};

const failure = ({ target }: Pick<Place, 'target'>, why: string, cause?: unknown): FatalError =>
  new FatalError(`cannot put the sent files into ${target}: ${why}`, { cause });

function placeOf(mount: Mount, container: Docker.ContainerInspectInfo): Place {
  const { Mounts, HostConfig } = container;
  const target = cleanPath(mount.target);
  const own = Mounts.find(({ Destination }) => Destination === target);
  if (own?.Name === undefined) throw failure({ target }, 'it is not a volume');
  const mountPoints = [
    ...Mounts.map(({ Destination: at, Type, Source }) => ({
      at,
      ...(Type === 'bind' && { source: Source }),
    })),
    ...Object.keys(HostConfig.Tmpfs ?? {}).map((at) => ({ at: cleanPath(at) })),
  ]
    .filter(({ at }) => at.startsWith(`${target}/`))
    .map(({ at, ...others }) => ({ ...others, below: posix.relative(target, at) }));
  const base = baseOf(own.Source, container);
  return { mount, target, name: own.Name, path: own.Source, base, mountPoints };
}

/** The data of a volume in the pool is not at the path that its container reports. */
async function localPlace(
  docker: Docker,
  place: Place,
  cancellation?: Cancellation,
): Promise<Place & { readonly isLocal: boolean }> {
  const data = localDataOf(await call(() => docker.getVolume(place.name).inspect(), cancellation));
  return { ...place, path: data?.path ?? place.path, isLocal: data !== undefined };
}

const openVolume = (
  docker: Docker,
  { path, name, base }: Place,
  signal: AbortSignal,
): Promise<SentVolume> =>
  SentVolume.open(
    path,
    {
      isReadOnly: name.startsWith(UNPACKED_VOLUME_PREFIX),
      base,
      hide: (exposed) => coverRunning(docker, name, exposed),
    },
    signal,
  );

async function withVolume(
  docker: Docker,
  place: Place,
  cancellation: Cancellation,
  work: (volume: SentVolume) => Promise<void>,
): Promise<void> {
  try {
    await using volume = await openVolume(docker, place, cancellation.signal);
    await work(volume);
  } catch (error) {
    if (cancellation.cancelled) throw new CancelledError();
    throw error instanceof TemporaryError ? error : failure(place, whyOf(error), error);
  }
}

async function activeOn(
  docker: Docker,
  volume: string,
  cancellation?: Cancellation,
): Promise<Active> {
  const filters = { volume: [volume], status: ['created', 'running', 'paused'] };
  const containers = await call(() => docker.listContainers({ all: true, filters }), cancellation);
  return new Map(containers.map(({ Id, Labels }) => [Id, Labels[SERVICE_ID_LABEL] ?? '']));
}
