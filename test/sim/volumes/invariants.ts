/** What must hold whenever a container starts, judged by the engines' disks and not by the leader's rules. */
import assert from 'node:assert/strict';
import type { Commit } from '../../../src/main/store/transaction.ts';
import { volumeRecords } from '../../../src/main/volumes/records.ts';
import { TaskState } from '../../../src/shared/wire/gen/types.ts';
import type { VolumeCluster } from './cluster.ts';
import { type Container, mountsOf, type SimulatedEngine } from './engine.ts';

/** A task shares a volume with another slot, or another service, only because its user wants that. */
export function checkSingleWriter(engine: SimulatedEngine, { task }: Container): void {
  const names = mountsOf(task).flatMap(({ source, readonly }) => (readonly ? [] : [source]));
  for (const { task: other } of engine.running) {
    const isRival =
      other.serviceAnnotations.name === task.serviceAnnotations.name &&
      (other.slot === task.slot || other.serviceId !== task.serviceId) &&
      mountsOf(other).some(({ source }) => names.includes(source));
    assert.ok(!isRival, `${task.id} starts on ${engine.id} while ${other.id} writes to its volume`);
  }
}

/** Every task of a tracked volume starts on the data that the first one had, until a user says otherwise. */
export class SameData {
  readonly #cluster: VolumeCluster;
  readonly #data = new Map<string, string | undefined>();
  readonly #epochs = new Map<string, number>();

  constructor(cluster: VolumeCluster) {
    this.#cluster = cluster;
    cluster.stage.store.watch((commit) => this.#onCommit(commit));
  }

  /** Only `adopt` and `reset` raise an epoch. */
  #onCommit({ changes }: Commit): void {
    for (const { value } of changes.flatMap((change) => volumeRecords.of(change) ?? [])) {
      if (value.epoch <= (this.#epochs.get(value.name) ?? 1)) continue;
      this.#epochs.set(value.name, value.epoch);
      const engine = this.#cluster.engines.find(({ id }) => id === value.home?.nodeId);
      if (engine === undefined) this.#data.delete(value.name);
      else this.#data.set(value.name, engine.volumes.get(value.name));
    }
  }

  check(engine: SimulatedEngine, { task }: Container): void {
    const desired = this.#cluster.stage.store.view((view) => view.tasks.get(task.id)?.desiredState);
    // Its node has not learned yet that it was called off, as by a reset.
    const isCalledOff = desired === undefined || desired > TaskState.RUNNING;
    for (const { source } of task.slot === 0 ? [] : mountsOf(task)) {
      const data = engine.volumes.get(source);
      if (isCalledOff && this.#epochs.has(source)) continue;
      if (!this.#data.has(source)) this.#data.set(source, data);
      const expected = this.#data.get(source);
      assert.equal(data, expected, `${task.id} starts with ${data} in ${source}, not ${expected}`);
    }
  }
}
