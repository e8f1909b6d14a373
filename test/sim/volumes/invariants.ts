/** What must hold whenever a container starts, judged by the engines' disks and not by the leader's rules. */
import assert from 'node:assert/strict';
import type { Commit } from '../../../src/main/cluster/store/transaction.ts';
import { copyHistories, volumeRecords } from '../../../src/main/workloads/volumes/stored.ts';
import { unknownCopiesOf } from '../../../src/shared/model/data/unknown-copies.ts';
import { hostDate } from '../../../src/shared/model/host-time.ts';
import { TaskState } from '../../../src/shared/wire/gen/types.ts';
import {
  SetAsideDataReason,
  VolumeOperationKind,
  type VolumeRecord,
  VolumeRecordState,
} from '../../../src/shared/wire/gen/volume_records.ts';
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

/** Only a store that has gone back in time can meet a copy that it has no record of. */
export function forbidUnknownCopies(
  { stage, world }: VolumeCluster,
  hasGoneBack = () => false,
): void {
  stage.store.watch(({ changes }) => {
    const [unknown] = changes.flatMap((change) => [
      ...unknownCopiesOf(volumeRecords.of(change)?.value ?? { setAside: [] }),
      ...(copyHistories.of(change)?.value.orphans ?? []),
    ]);
    if (unknown !== undefined && !hasGoneBack())
      world.fail(new Error(`the cluster's own copy ${unknown.directory} counts as unknown`));
  });
}

/** How often a running task writes. */
const WRITE_MS = 400;

type Candidates = readonly (string | undefined)[];

type Ledger = {
  /** What the next task may find: the last write, or what a user has chosen instead. Undefined for anything. */
  accepted: Candidates | undefined;
  /** The engine whose writes count. Others belong to data that a user has given up. */
  holder: SimulatedEngine | undefined;
  epoch: number;
  /** Whether a user has ever given up data. */
  wasReplaced: boolean;
  /** By the hosts' clock, like the time that a failover states. */
  readonly history: { readonly atMs: number; readonly data: Candidates }[];
  /** What users have asked for since the last adopt or reset: the data that each operation may bring. */
  readonly asked: Map<string, () => Candidates>;
};

/** Every task of a tracked volume starts on the last write, unless a user has chosen other data. */
export class LastWrites {
  readonly #cluster: VolumeCluster;
  readonly #ledgers = new Map<string, Ledger>();
  /** The engine that a user is adopting, or none for a reset, while that is being written. */
  readonly #declared = new Map<string, SimulatedEngine | undefined>();
  /** By the time of a move's source: the error of the manager's host that dated it. The engines' clocks are right. */
  readonly #clockErrorsMs = new Map<number, number>();

  constructor(cluster: VolumeCluster, names: readonly string[]) {
    this.#cluster = cluster;
    for (const name of names) {
      const empty = { accepted: undefined, holder: undefined, history: [], asked: new Map() };
      this.#ledgers.set(name, { ...empty, epoch: 1, wasReplaced: false });
    }
    cluster.stage.store.watch((commit) => {
      try {
        this.#onCommit(commit);
      } catch (error) {
        cluster.world.fail(error);
      }
    });
    if (names.length > 0) this.#write();
  }

  /** A user adopts the volume on this engine, or resets it. */
  declare(name: string, engine: SimulatedEngine | undefined): void {
    this.#declared.set(name, engine);
  }

  /** A user has started an operation that replaces the volume with this data. */
  ask(name: string, operationId: string, data: string | undefined): void {
    this.#ledgers.get(name)?.asked.set(operationId, () => [data]);
  }

  /** The same for a failover, which may lose only what was written after the time that it states. */
  askSince(name: string, operationId: string, statedMs: number): void {
    const sinceMs = statedMs - (this.#clockErrorsMs.get(statedMs) ?? 0);
    const ledger = this.#ledgers.get(name);
    ledger?.asked.set(operationId, () => {
      const first = ledger.history.findLastIndex(({ atMs }) => atMs < sinceMs - WRITE_MS);
      return ledger.history.slice(Math.max(first, 0)).flatMap(({ data }) => data);
    });
  }

  #onCommit({ changes }: Commit): void {
    for (const { value } of changes.flatMap((change) => volumeRecords.of(change) ?? [])) {
      const { name, epoch, operation } = value;
      const ledger = this.#ledgers.get(name);
      if (ledger?.epoch === epoch) this.#noteCreation(ledger, value);
      if (ledger === undefined || epoch <= ledger.epoch) continue;
      ledger.epoch = epoch;
      if (operation?.epoch !== epoch) {
        assert.ok(this.#declared.has(name), `the epoch of ${name} rises, and nobody asked`);
        const holder = this.#declared.get(name);
        const accepted = holder && [holder.volumes.get(name)];
        Object.assign(ledger, { holder, accepted, wasReplaced: true });
        if (holder !== undefined) this.#note(ledger, [holder.volumes.get(name)]);
        ledger.asked.clear();
      } else if (operation.kind === VolumeOperationKind.MOVE) {
        this.#noteMove(value);
      } else {
        const accepted = ledger.asked.get(operation.id);
        assert.ok(accepted, `${name} is replaced, although a user has since declared other data`);
        Object.assign(ledger, { holder: undefined, wasReplaced: true });
        this.#note(ledger, accepted());
      }
    }
  }

  #noteMove({ setAside, epoch }: VolumeRecord): void {
    const source = setAside.find(
      (data) => data.reason === SetAsideDataReason.MOVED && data.epoch === epoch - 1,
    );
    if (source !== undefined)
      this.#clockErrorsMs.set(hostDate(source.at).getTime(), this.#cluster.stage.clockErrorMs());
  }

  /** A volume has data once a task has prepared it (VOL1), even if that task then only waits. A copy may have that data. */
  #noteCreation(ledger: Ledger, { name, state, home }: VolumeRecord): void {
    if (ledger.accepted !== undefined || state !== VolumeRecordState.BOUND) return;
    ledger.holder = this.#cluster.engines.find(({ id }) => id === home?.nodeId);
    this.#note(ledger, [ledger.holder?.volumes.get(name)]);
  }

  #note(ledger: Ledger, data: Candidates): void {
    ledger.accepted = data;
    ledger.history.push({ atMs: this.#cluster.world.time.nowMs(), data });
  }

  #write(): void {
    const { world, engines } = this.#cluster;
    world.after(WRITE_MS, () => this.#write());
    for (const engine of engines) {
      for (const { source } of engine.running.flatMap(({ task }) => mountsOf(task))) {
        const data = `${engine.id}@${world.time.nowMs()}`;
        engine.volumes.set(source, data);
        const ledger = this.#ledgers.get(source);
        if (ledger?.holder === engine) this.#note(ledger, [data]);
        // A reset deletes nothing, so a copy can contain what the old task writes while it stops.
        else if (ledger?.accepted === undefined)
          ledger?.history.push({ atMs: this.#cluster.world.time.nowMs(), data: [data] });
      }
    }
  }

  check(engine: SimulatedEngine, { task }: Container): void {
    const desired = this.#cluster.stage.store.view((view) => view.tasks.get(task.id)?.desiredState);
    // Its node has not learned yet that it was called off, as by a reset.
    const isCalledOff = desired === undefined || desired > TaskState.RUNNING;
    for (const { source } of mountsOf(task)) {
      const ledger = this.#ledgers.get(source);
      if (ledger === undefined || (isCalledOff && ledger.wasReplaced)) continue;
      const { accepted, holder = engine } = ledger;
      const data = engine.volumes.get(source);
      const starts = `${task.id} starts on ${engine.id}`;
      assert.ok(
        accepted?.includes(data) ?? true,
        `${starts} with ${data} in ${source}, not ${accepted?.at(-1)}`,
      );
      const isWritten = holder.running.some((each) =>
        mountsOf(each.task).some((mount) => mount.source === source),
      );
      assert.ok(
        holder === engine || !isWritten,
        `${starts} while ${holder.id} writes to ${source}`,
      );
      ledger.holder = engine;
      this.#note(ledger, [data]);
    }
  }
}
