import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Random } from '../../../../shared/kit/random.ts';
import type { DiskMark } from '../../../../shared/wire/gen/disks.ts';
import {
  afterAcceptance,
  afterClaim,
  compareMark,
  type Known,
  mustStore,
  nextCount,
  NO_MARK,
} from './disk-marks.ts';

/** One node and its leader. Each write and each message is a step of its own, and any fault may follow any step. */
class Model {
  stored: Known = { mark: undefined, accepted: undefined };
  memory = this.stored;
  readonly backups = [this.stored];
  disk = NO_MARK;
  readonly snapshots: DiskMark[] = [];
  /** Renamed into place, but not synced. */
  unsynced: DiskMark | undefined;
  isFull = false;
  isOldLeader = false;
  starts = 0;
  steps = this.run();

  *run(): Generator<void> {
    const writer = `process ${(this.starts += 1)}`;
    this.sync();
    for (;;) {
      yield;
      if (this.isOldLeader) continue;
      assert.notEqual(compareMark(this.disk, this.memory), 'older', 'the node is locked out');
      this.memory = afterClaim(this.memory, this.disk);
      yield;
      if (mustStore(this.memory, this.stored.mark)) this.store(this.memory);
      const count = nextCount(this.memory);
      yield;
      if (this.isFull) continue;
      this.unsynced = { count, writer };
      yield;
      this.sync();
    }
  }

  sync(): void {
    this.disk = this.unsynced ?? this.disk;
    this.unsynced = undefined;
  }

  store(known: Known): void {
    this.stored = this.memory = known;
    this.backups.push(known);
  }

  crash(): void {
    this.steps = this.run();
  }

  cutPower(): void {
    this.unsynced = undefined;
    this.crash();
  }

  /** The call in flight fails. */
  elect(stored: Known): void {
    this.store(stored);
    this.crash();
  }

  settle(): void {
    this.isFull = this.isOldLeader = false;
    for (let step = 0; step < 12; step += 1) this.steps.next();
  }
}

function runSeed(seed: number): void {
  const random = new Random(BigInt(seed));
  const pick = <T>(all: readonly T[]): T => all[random.below(all.length)] ?? assert.fail();
  const model = new Model();
  const faults = [
    () => model.crash(),
    () => model.cutPower(),
    () => model.elect(model.stored),
    () => model.elect(pick(model.backups)),
    () => (model.isFull = !model.isFull),
    () => (model.isOldLeader = !model.isOldLeader),
    () => model.snapshots.push(model.unsynced ?? model.disk),
  ];
  for (let round = 0; round < 3; round += 1) {
    for (let step = 0; step < 200; step += 1) {
      model.steps.next();
      if (random.below(1 + (seed % 20)) === 0) pick(faults)();
    }
    model.settle();
    for (const copy of model.snapshots.filter(({ count }) => count > 0))
      assert.equal(compareMark(copy, model.memory), 'older', 'a snapshot passes');
    // The operator returns to a snapshot, and the replaced disk becomes a copy.
    model.cutPower();
    model.snapshots.push(model.disk);
    model.disk = pick(model.snapshots);
    model.store(afterAcceptance(model.memory, model.disk));
    model.settle();
  }
}

test('[DSK1] no crash, full disk, old leader or restored backup locks a node out, and its snapshots become older', () => {
  for (let seed = 1; seed <= 500; seed += 1)
    assert.doesNotThrow(() => runSeed(seed), `seed ${seed}`);
});

test('[DSK1] of two equal disks that both advance, the second is older', () => {
  const known = { mark: { count: 8, writer: 'first' }, accepted: undefined };
  assert.equal(compareMark({ count: 8, writer: 'second' }, known), 'older');
});
