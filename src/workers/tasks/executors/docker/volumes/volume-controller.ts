/** The controller of a task that mounts data. */
import type { PayloadSources } from '../../../../../shared/model/tasks/templates.ts';
import type { Task } from '../../../../../shared/wire/gen/objects.ts';
import type { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import { DockerController } from '../controller.ts';
import { type TaskVolumes, type VolumeChecks, withoutRecordLabels } from './volumes.ts';
import type { DockerParts } from '../parts.ts';
import { NEVER } from '../interruption.ts';

export class VolumeController extends DockerController {
  readonly #checks: VolumeChecks;
  readonly #volumes: TaskVolumes;

  constructor(
    parts: DockerParts,
    task: Task,
    sources: PayloadSources,
    { checks, volumes }: { readonly checks: VolumeChecks; readonly volumes: TaskVolumes },
  ) {
    const mounts = sources.spec.mounts.map(withoutRecordLabels);
    super(parts, task, { ...sources, spec: { ...sources.spec, mounts } });
    this.#checks = checks;
    this.#volumes = volumes;
  }

  override async prepare(cancellation: Cancellation): Promise<void> {
    await this.#checks.requirePools(this.#volumes, cancellation);
    await this.#checks.requireData(this.#volumes, cancellation);
    await this.#requireNoComposeWriter(cancellation);
    await this.#checks.repair(this.#volumes, cancellation);
    await this.#checks.createPooled(this.#volumes, cancellation);
    await super.prepare(cancellation);
  }

  override async resume(cancellation: Cancellation): Promise<void> {
    await this.#checks.requireDirectories(this.#volumes);
    await this.#checks.requirePools(this.#volumes, cancellation);
    await this.#checks.requireCurrentMounts(this.#volumes, cancellation);
    await super.resume(cancellation);
  }

  protected override dataReplacedMs(cancellation: Cancellation): Promise<number> {
    return this.#checks.lastReplacedMs(this.#volumes, cancellation);
  }

  async #requireNoComposeWriter(cancellation: Cancellation): Promise<void> {
    const obstacle = await this.#checks.composeObstacle(this.#volumes, cancellation);
    if (obstacle === undefined) return;
    // A start is repeated while the task waits for its port, and after a restart of the worker.
    const own = await this.container.inspect(cancellation);
    if (own === undefined || own.State.StartedAt === NEVER) throw obstacle;
  }

  override async start(cancellation: Cancellation): Promise<void> {
    await this.#checks.requireNoOldWriter(this.#volumes, cancellation);
    await this.#requireNoComposeWriter(cancellation);
    // The volume may have been replaced while the image was pulled.
    await this.#checks.requirePools(this.#volumes, cancellation);
    await this.#checks.requireData(this.#volumes, cancellation);
    await this.#checks.requireCurrentMounts(this.#volumes, cancellation);
    await this.#checks.mark(this.#volumes, cancellation);
    await super.start(cancellation);
  }
}
