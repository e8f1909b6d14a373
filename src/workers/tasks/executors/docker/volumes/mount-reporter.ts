/** Reports what a task's container has mounted, and which of those files and volumes it has written to. */
import { whyOf } from '../../../../../shared/kit/why.ts';
import { hasComposeDefaults } from '../../../../../shared/model/compose-defaults.ts';
import {
  MOUNT_REPORT_LIMITS,
  type MountFacts,
  VOLUMES_LOST_LABEL,
} from '../../../../../shared/model/data/node-data.ts';
import type { Task } from '../../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../../../shared/wire/gen/specs.ts';
import { ChangeWatch, keptFilesIn } from '../file-mounts.ts';
import { NEVER } from '../interruption.ts';
import type { Inspected } from '../named-container.ts';
import type { DockerParts } from '../parts.ts';
import type { TaskArchives } from '../sent/task-archives.ts';
import { keepableAmong } from './anonymous-volumes.ts';
import { mountFactsOf } from './mount-facts.ts';
import { WriteWatch } from './write-watch.ts';

export class MountReporter {
  /** The container whose written volumes this one was to take over is gone. */
  lacksPredecessor = false;
  readonly #parts: DockerParts;
  readonly #spec: ContainerSpec;
  readonly #archives: TaskArchives;
  #hasStarted = false;
  #writes: Promise<WriteWatch | undefined> | undefined;
  #changes: ChangeWatch | undefined;

  constructor(parts: DockerParts, spec: ContainerSpec, archives: TaskArchives) {
    this.#parts = parts;
    this.#spec = spec;
    this.#archives = archives;
  }

  /** The task does not wait for the report, because a file system may hang. */
  start(task: Task, container: Inspected): void {
    if (this.#hasStarted) return;
    this.#hasStarted = true;
    void this.#report(task, container);
  }

  /** Reports the last writes. After a reboot, a task may end without this worker having seen its container run. */
  async finish(task: Task, inspect: () => Promise<Inspected | undefined>): Promise<void> {
    this.#changes?.check();
    try {
      if (!this.#hasStarted && hasComposeDefaults(task.serviceAnnotations)) {
        const found = await inspect();
        const hasVolumes =
          found !== undefined && keepableAmong(found.Mounts, task, this.#spec).length > 0;
        if (hasVolumes && found.State.StartedAt !== NEVER) this.start(task, found);
      }
      await (await this.#writes)?.finish();
    } catch (error) {
      this.#warn(task, error);
    }
  }

  stopWatchingFiles(): void {
    this.#changes?.stop();
  }

  close(): void {
    void this.#writes?.then((watch) => watch?.stop());
    this.#changes?.check();
    this.#changes?.stop();
  }

  #warn({ id }: Task, error: unknown): void {
    this.#parts.log.warn({ taskId: id, error: whyOf(error) }, "cannot examine a task's mounts");
  }

  async #report(task: Task, container: Inspected): Promise<void> {
    const { Mounts, Config } = container;
    const { onMounts } = this.#parts;
    if (onMounts === undefined) return;
    const warn = (error: unknown): void => this.#warn(task, error);
    let facts: MountFacts = {
      localTargets: [],
      portableTargets: [],
      anonymousTargets: [],
      lostVolumes: this.lacksPredecessor || VOLUMES_LOST_LABEL in Config.Labels,
      keptFiles: this.#archives.keptFiles,
    };
    const report = (found: Partial<MountFacts>): void =>
      onMounts(task.id, (facts = { ...facts, ...found }));
    const volumes = keepableAmong(Mounts, task, this.#spec)
      .filter(({ Destination }) => Destination.length <= MOUNT_REPORT_LIMITS.pathLength)
      .slice(0, MOUNT_REPORT_LIMITS.targets);
    this.#writes = WriteWatch.open({
      container,
      volumes,
      onWritten: (writtenVolumes) => report({ writtenVolumes }),
      onError: warn,
    });
    try {
      const kept = keptFilesIn(Mounts, this.#spec).slice(0, MOUNT_REPORT_LIMITS.targets);
      if (kept.length > 0)
        this.#changes = new ChangeWatch(kept, (changedFiles) => report({ changedFiles }), warn);
      this.#changes?.check();
      const found = await mountFactsOf(this.#spec, Mounts);
      const isWatched = (await this.#writes) !== undefined;
      if (found !== undefined || facts.keptFiles.length > 0) report({ ...found, isWatched });
    } catch (error) {
      warn(error);
    }
  }
}
