/**
 * The files that tasks write into their containers. A restart on the same node keeps them, as under Compose.
 * An update and a run elsewhere end them. So does replaced data, which only a real node notices.
 */
import assert from 'node:assert/strict';
import { LABELS } from '../../../../src/shared/model/labels/table.ts';
import type { Task } from '../../../../src/shared/wire/gen/objects.ts';
import { TaskState } from '../../../../src/shared/wire/gen/types.ts';
import { imageOf } from '../../releases/shop.ts';
import type { Container } from '../engine.ts';
import type { Host } from './host.ts';

type Run = {
  readonly host: Host;
  readonly container: Container;
  /** The same for tasks with the same spec. */
  readonly version: string;
  /** Changes when a restore, move or failover replaces its data. */
  readonly epoch: string;
  /** It had ended when another task of its slot started. */
  isOutdated: boolean;
  /** No other task of its slot ran beside it. */
  isAlone: boolean;
};

/** Each release has new images, and "service restart" counts up. */
const versionOf = (task: Task): string => `${imageOf(task)} ${task.spec.forceUpdate}`;

export class ContainerFiles {
  /** By slot, the oldest first. */
  readonly #runs = new Map<string, Run[]>();
  readonly #count: (what: string) => void;

  constructor(count: (what: string) => void) {
    this.#count = count;
  }

  /** Call it just before the container starts. */
  checkStart(host: Host, container: Container, epoch: string): void {
    const { task } = container;
    if (task.jobIteration !== undefined) return;
    const runs = this.#runs.getOrInsert(`${task.serviceId}.${task.slot}`, []);
    const [last, version] = [runs.at(-1), versionOf(task)];
    const source = sourceOf(host, task, runs);
    const title = `${task.serviceAnnotations.name} starts on ${host.id}`;
    if (source !== undefined) {
      const inherits = `${title} with the files of ${source.container.task.id}`;
      assert.equal(source.version, version, `${inherits}, which had another spec`);
      assert.ok(!source.isOutdated, `${inherits}, although its slot has run since`);
      this.#count("a restart with the container's files");
    }
    if (
      last?.container.status.state === TaskState.FAILED &&
      last.isAlone &&
      last.host === host &&
      last.version === version &&
      last.epoch === epoch
    )
      assert.ok(
        source === last,
        `${title} without the files that ${last.container.task.id} had written into its container`,
      );
    const isAlone = runs.every((run) => !run.container.isRunning);
    for (const run of runs) run.isOutdated ||= !run.container.isRunning;
    runs.push({ host, container, version, epoch, isOutdated: false, isAlone });
  }
}

/** The node's part: it takes the files of the first task that the leader names, and whose container it still has, unless that runs. */
function sourceOf(host: Host, task: Task, runs: readonly Run[]): Run | undefined {
  const named = task.annotations.labels[LABELS.restarts.key]?.split(',') ?? [];
  const [source] = named
    .filter((id) => host.engine.containers.get(id)?.isRemoved === false)
    .flatMap((id) => runs.filter(({ container }) => container.task.id === id));
  return source?.container.isRunning === true ? undefined : source;
}
