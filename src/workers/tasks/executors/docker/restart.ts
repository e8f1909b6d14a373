/** Finds the files of the tasks that a task restarts, and gives them to its container (DOC210 to DOC212). */
import type Docker from 'dockerode';
import { call, callOptional } from '../../../../shared/host/docker/calls.ts';
import { headerOf } from '../../../../shared/host/docker/written-files.ts';
import type { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import { CancelledError, TemporaryError } from '../../../../shared/host/tasks/errors.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import { hasPrivateLog } from '../../../../shared/model/data/sqlite.ts';
import { LABELS } from '../../../../shared/model/labels/table.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import { NEVER } from './interruption.ts';
import type { FileMount } from './mounts.ts';
import { NamedContainer } from './named-container.ts';
import type { DockerParts } from './parts.ts';
import { filesRestoredMs } from './restored-files.ts';
import { emptyLogs } from './sqlite/empty-logs.ts';
import { hasFiles, type Layer, moveLayer } from './writable-layers.ts';

export class Restart {
  readonly #parts: DockerParts;
  readonly #task: Task;
  /** The earlier container that has the files. Undefined if the task's own container has them already. */
  readonly #source: Layer | undefined;
  readonly #own: Layer;

  private constructor(parts: DockerParts, task: Task, own: Layer, source: Layer | undefined) {
    this.#parts = parts;
    this.#task = task;
    this.#own = own;
    this.#source = source;
  }

  /** Undefined if the task starts without earlier files. */
  static async find(
    parts: DockerParts,
    task: Task,
    cancellation: Cancellation,
    dataReplacedMs: () => Promise<number>,
  ): Promise<Restart | undefined> {
    const earlierIds = task.annotations.labels[LABELS.restarts.key]?.split(',');
    if (earlierIds === undefined || !(await parts.layers.isSupported())) return undefined;
    const layerOf = async (id: string): Promise<Layer | undefined> => {
      // The task's name ends in its own ID.
      const annotations = { ...task.annotations, name: task.annotations.name.replace(task.id, id) };
      const container = new NamedContainer(parts, { ...task, id, annotations });
      const found = await container.inspect(cancellation);
      return found && parts.layers.of(found);
    };
    return await orWithoutFiles(parts, task, async () => {
      const [own, last] = await Promise.all([task.id, ...earlierIds.slice(0, 1)].map(layerOf));
      if (own?.container.State.StartedAt !== NEVER) return undefined;
      if (await hasFiles(own)) return new Restart(parts, task, own, undefined);
      for (const [index, id] of earlierIds.entries()) {
        const layer = index === 0 ? last : await layerOf(id);
        if (layer === undefined || !(await hasFiles(layer))) continue;
        const { State, Created } = layer.container;
        const isOutdated =
          Math.max(await dataReplacedMs(), await filesRestoredMs(parts.docker, task)) >
          Date.parse(State.StartedAt === NEVER ? Created : State.StartedAt);
        return State.Running || isOutdated ? undefined : new Restart(parts, task, own, layer);
      }
      return undefined;
    });
  }

  /** The image that the files belong to, if the task's tag has moved to another one since. */
  async earlierImage(cancellation: Cancellation): Promise<string | undefined> {
    const id = this.#source?.container.Image;
    if (id === undefined || id === this.#own.container.Image) return undefined;
    const image = this.#parts.docker.getImage(id);
    return (await callOptional(() => image.inspect(), cancellation))?.Id;
  }

  /** Call just before the start, when the node has applied the SQLite logs in the old layer. */
  async takeFiles(container: Docker.Container, files: readonly FileMount[]): Promise<void> {
    const source = this.#source;
    if (source !== undefined) {
      await orWithoutFiles(this.#parts, this.#task, async () => {
        const isRecreated = container.id !== this.#own.container.Id;
        const own = isRecreated
          ? await this.#parts.layers.of(await call(() => container.inspect()))
          : this.#own;
        if (source.container.Image !== own.container.Image) throw new Error('its image is gone');
        await moveLayer(source, own);
      });
    }
    for (const { source: path, target, isShared } of files) {
      if (isShared === true && headerOf(path) !== undefined && hasPrivateLog(this.#task, target))
        await emptyLogs(container, target);
    }
  }
}

/** A container that a power cut has damaged must not keep its service down. It keeps its files until it is removed. */
async function orWithoutFiles<T>(
  { log }: DockerParts,
  { id: taskId }: Task,
  work: () => Promise<T>,
): Promise<T | undefined> {
  try {
    return await work();
  } catch (error) {
    if (error instanceof TemporaryError || error instanceof CancelledError) throw error;
    const text = "cannot take over the files of the task's last container; starting without them";
    log.warn({ taskId, error: whyOf(error) }, text);
    return undefined;
  }
}
