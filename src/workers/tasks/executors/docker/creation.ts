/** Creates a task's container, with its image, files, volumes and networks. */
import { IncomingMessage } from 'node:http';
import { join } from 'node:path';
import type Docker from 'dockerode';
import type { PayloadSources } from '../../../../shared/model/tasks/templates.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import { MountType } from '../../../../shared/wire/gen/types.ts';
import { readHostDns } from '../../../../shared/host/dns.ts';
import type { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import { FatalError } from '../../../../shared/host/tasks/errors.ts';
import { filesOf, type TaskFile } from '../task-files.ts';
import type { ContainerMount } from '../../../../shared/host/docker/written-volumes.ts';
import { withInheritedVolumes, withVolumes } from './volumes/anonymous-volumes.ts';
import { withGeneratedNames } from './volumes/generated-names.ts';
import { call, EngineError, ignoring } from '../../../../shared/host/docker/calls.ts';
import { createContainer } from '../../../../shared/host/docker/client.ts';
import { withDns } from './networks/dns-settings.ts';
import { targetOf, withOwners, writeFileMounts } from './file-mounts.ts';
import { type FileMount, makesSource } from './mounts.ts';
import { requireCpuset } from './host-settings.ts';
import { imageReference } from '../../../../shared/host/docker/images.ts';
import { containerSettings } from './settings.ts';
import { ingressBindings } from '../../../../shared/host/docker/reach.ts';
import { withManagerSocket } from './socket-mounts.ts';
import { tar } from '../../../../shared/host/docker/tar.ts';
import type { DockerParts } from './parts.ts';
import { Joins, withJoinedModes } from './joins.ts';
import { withBridgeNames } from './networks/proxy-networks.ts';
import type { Covers } from './sent/covers.ts';

export class Creation {
  /** False if the container is from before this worker started. */
  hasCreated = false;
  /** Whether the created container takes over anonymous volumes. */
  inherits = false;
  /** When the container is recreated: the anonymous volumes with data to keep, which are the previous task's or its own. */
  writtenVolumes: readonly ContainerMount[] = [];
  covers: Covers = {};
  /** When the container is recreated for a restart: the ID of the image that its files belong to. */
  imageId: string | undefined;
  readonly #parts: DockerParts;
  readonly #spec: ContainerSpec;
  readonly #sources: PayloadSources;

  constructor(parts: DockerParts, sources: PayloadSources) {
    this.#parts = parts;
    this.#spec = sources.spec;
    this.#sources = sources;
  }

  /** Pulls the image if necessary. Returns the container's ID. */
  async run(task: Task, cancellation: Cancellation): Promise<string> {
    const { images } = this.#parts;
    await requireCpuset(this.#parts.docker, this.#spec, cancellation);
    const files = filesOf(this.#spec, this.#sources);
    const own = await withManagerSocket(
      task,
      withBridgeNames(task, this.#spec),
      this.#parts.askForSocket,
    );
    const spec = withVolumes(
      await withInheritedVolumes(this.#parts.docker, task, own, cancellation),
      this.writtenVolumes,
    );
    this.inherits = spec !== own;
    const create = async (): Promise<string> => {
      const named = await withGeneratedNames(
        this.#parts.docker,
        { task, spec, files },
        cancellation,
      );
      return await this.#create(task, named, files, cancellation);
    };
    if (images.acceptsLocal(task, this.#spec)) {
      try {
        return await create();
      } catch (error) {
        if (this.hasCreated || !isNotFound(error)) throw error;
      }
    }
    const pullFailure = await images.ensure(task, this.#spec, cancellation);
    try {
      return await create();
    } catch (error) {
      if (pullFailure === undefined || !isNotFound(error)) throw error;
      const text = error instanceof Error ? error.message : String(error);
      throw new FatalError(`${text} (pulling it failed: ${pullFailure})`, { cause: error });
    }
  }

  async #create(
    task: Task,
    spec: ContainerSpec,
    files: readonly TaskFile[],
    cancellation: Cancellation,
  ): Promise<string> {
    const { docker, files: store, logLimit, networks, log } = this.#parts;
    const joined = await new Joins(this.#parts, task).modes(cancellation);
    const doors = await networks.prepare(task, cancellation);
    const api = await call(() => docker.apiVersion(), cancellation);
    const mounts = writeFileMounts(this.#parts, task, this.#spec, files);
    const bindings = await ingressBindings(task, (name) =>
      networks.known.inspect(name, cancellation),
    );
    const settings = (withFiles: boolean): Docker.ContainerCreateOptions => {
      const asked = withFiles
        ? containerSettings(task, spec, mounts, api)
        : containerSettings(task, withoutCovers(spec, files), [], api);
      const made = withDns(asked, { task, doors, host: readHostDns() });
      const exposed = Object.keys(bindings).map((key) => [key, {}]);
      return {
        ...made,
        Image: this.imageId ?? imageReference(this.#spec.image),
        ExposedPorts: { ...made.ExposedPorts, ...Object.fromEntries(exposed) },
        HostConfig: {
          ...made.HostConfig,
          PortBindings: { ...bindings, ...made.HostConfig?.PortBindings },
          Tmpfs: { ...made.HostConfig?.Tmpfs, ...this.covers },
        },
      };
    };
    const create = (withFiles: boolean): Promise<Docker.Container> =>
      logLimit
        .create(withJoinedModes(settings(withFiles), joined), (options) =>
          call(() => createContainer(docker, options), cancellation),
        )
        .then((container) => {
          this.hasCreated = true;
          return container;
        });
    let id: string;
    try {
      ({ id } = await create(true));
    } catch (error) {
      const paths = [store.directory, ...mounts.map(({ source }) => source)];
      const unseen = error instanceof Error && paths.some((path) => error.message.includes(path));
      if (!unseen) throw error;
      // The engine has another view of the file system than this worker.
      log.warn(
        { taskId: task.id },
        "the Docker Engine cannot access this worker's files; copying them into the container",
      );
      const container = await create(false);
      const archive = await archiveOf(
        await withOwners(files, this.#spec, { docker, container }, cancellation),
      );
      await call(() => container.putArchive(archive, { path: '/' }), cancellation);
      id = container.id;
    }
    if (spec.mounts.some(makesSource)) {
      // The engine creates a source when it first mounts it, as for this call. The task may never start, and the
      // next one may not create it. If a mount fails, the start reports that.
      const info = await ignoring(
        [404, 500],
        call(() => docker.getContainer(id).infoArchive({ path: '/' }), cancellation),
      );
      if (info instanceof IncomingMessage) info.resume();
    }
    await networks.connect(task, doors, { containerId: id, api }, cancellation);
    return id;
  }

  /** Writes the files again before a start, with the owners that only the container knows. */
  async writeFiles(
    task: Task,
    container: Docker.Container,
    cancellation: Cancellation,
  ): Promise<FileMount[]> {
    const files = filesOf(this.#spec, this.#sources);
    // The engine reads no file of a container while a source of its mounts is missing.
    const mounts = writeFileMounts(this.#parts, task, this.#spec, files);
    if (process.getuid?.() !== 0) return mounts;
    const { docker } = this.#parts;
    const owned = await withOwners(files, this.#spec, { docker, container }, cancellation);
    return owned === files ? mounts : writeFileMounts(this.#parts, task, this.#spec, owned);
  }
}

export function isNotFound(error: unknown): boolean {
  return error instanceof EngineError && error.statusCode === 404;
}

/** Drops each read-only tmpfs that would hide a file copied into the container. Such a tmpfs is always empty. */
function withoutCovers(spec: ContainerSpec, files: readonly TaskFile[]): ContainerSpec {
  const mounts = spec.mounts.filter(
    ({ type, readonly, target }) =>
      type !== MountType.TMPFS ||
      !readonly ||
      !files.some((file) => targetOf(file).startsWith(join(target, '/'))),
  );
  return { ...spec, mounts };
}

function archiveOf(files: readonly TaskFile[]): Promise<Buffer> {
  return tar(
    files.map((file) => ({
      kind: 'file',
      path: targetOf(file).slice(1),
      mode: file.mode,
      uid: file.uid,
      gid: file.gid,
      data: file.data,
    })),
  );
}
