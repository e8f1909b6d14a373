/** Snapshots of the manager's records of volumes, and of a node's disk. */
import {
  copyHistories,
  volumeDiscards,
  volumePolicies,
  volumeRecords,
} from '../../../src/main/workloads/volumes/stored.ts';
import type { RecordKind } from '../../../src/main/cluster/store/record-kind.ts';
import type { Transaction } from '../../../src/main/cluster/store/transaction.ts';
import type { View } from '../../../src/main/cluster/store/view.ts';
import type { JobRunner } from './job-runner.ts';
import type { MovingCluster } from './moving-cluster.ts';

function snapshotOf<T>(view: View, kind: RecordKind<T>): (tx: Transaction) => void {
  const saved = kind.all(view);
  return (tx) => {
    for (const { id } of kind.all(tx))
      if (saved.every((each) => each.id !== id)) kind.remove(tx, id);
    for (const { id, value } of saved) {
      if (kind.get(tx, id) === undefined) kind.create(tx, id, value);
      else kind.update(tx, id, value);
    }
  };
}

/** Returns a function that boots the manager from the snapshot. */
export function snapshotStore(cluster: MovingCluster): () => Promise<void> {
  const { stage } = cluster;
  const restores = stage.store.view((view) => [
    snapshotOf(view, volumeRecords),
    snapshotOf(view, volumePolicies),
    snapshotOf(view, volumeDiscards),
    snapshotOf(view, copyHistories),
  ]);
  return async () => {
    const running = [...cluster.runners.values()].filter(({ engine }) => !engine.isCutOff);
    for (const { engine } of running) engine.isCutOff = true;
    stage.begin();
    await cluster.write((tx) => restores.forEach((restore) => restore(tx)));
    stage.begin();
    for (const runner of running) runner.revive();
  };
}

/** Returns a function that turns the node off and gives it the snapshot's disk. */
export function snapshotDisk(cluster: MovingCluster, runner: JobRunner): () => void {
  const { engine } = runner;
  const [volumes, directories] = [new Map(engine.volumes), new Map(runner.directories)];
  return () => {
    runner.kill(false);
    engine.volumes.clear();
    runner.directories.clear();
    for (const [key, directory] of directories) runner.directories.set(key, directory);
    for (const [name, data] of volumes) {
      engine.volumes.set(name, data);
      cluster.latest.set(name, data);
    }
  };
}
