/** What a user does to volumes in the random simulation. Each action tells the checks which data the user expects. */
import type { Transaction } from '../../../src/main/cluster/store/transaction.ts';
import {
  beginDrain,
  beginMove,
  beginRestore,
  cancelOperation,
} from '../../../src/main/workloads/volumes/moves/begin.ts';
import { beginFailover } from '../../../src/main/workloads/volumes/moves/failover.ts';
import { revert } from '../../../src/main/workloads/volumes/moves/revert.ts';
import { adopt, reset } from '../../../src/main/workloads/volumes/operations.ts';
import { updatePolicy } from '../../../src/main/workloads/volumes/stored.ts';
import type { Env } from '../../../src/shared/kit/env.ts';
import { durationOf } from '../../../src/shared/model/time.ts';
import { hostDate } from '../../../src/shared/model/host-time.ts';
import {
  VolumeRecordState,
  VolumeSettings,
  VolumeSnapshot,
  VolumeStorage,
} from '../../../src/shared/wire/gen/volume_records.ts';
import { FailOverVolumeRequest } from '../../../src/shared/wire/gen/volumes.ts';
import type { VolumeCluster } from './cluster.ts';
import type { SimulatedEngine } from './engine.ts';
import type { LastWrites } from './invariants.ts';
import type { JobRunner } from './job-runner.ts';

export class Operator {
  readonly #cluster: VolumeCluster;
  readonly #writes: LastWrites;
  readonly #count: (what: string) => void;
  readonly #env: Env;

  constructor(cluster: VolumeCluster, writes: LastWrites, count: (what: string) => void) {
    this.#cluster = cluster;
    this.#writes = writes;
    this.#count = count;
    this.#env = cluster.world.env(cluster.stage.nowMs);
  }

  /** Counts the action unless it is refused. */
  async #act(
    action: string,
    name: string,
    write: (tx: Transaction, id: string) => unknown,
  ): Promise<void> {
    const [record] = this.#cluster.records(name);
    if (record === undefined) return;
    await this.#cluster.write((tx) => void write(tx, record.id));
    this.#count(`${action}${record.operation === undefined ? '' : ' during an operation'}`);
  }

  reset(name: string): Promise<void> {
    return this.#act('reset', name, (tx, id) => {
      reset(tx, id, this.#env.nowMs());
      this.#writes.declare(name, undefined);
    });
  }

  /** Copies the volume there by hand first, unless that node has one. */
  adopt(name: string, engine: SimulatedEngine): Promise<void> {
    return this.#act('adopt', name, (tx, id) => {
      if (!engine.volumes.has(name)) engine.volumes.set(name, `copy@${this.#env.nowMs()}`);
      adopt(tx, id, engine.id, this.#env.nowMs());
      this.#writes.declare(name, engine);
    });
  }

  move(name: string, nodeId: string): Promise<void> {
    return this.#act('move', name, (tx, id) => beginMove(tx, this.#env, { id, nodeId }));
  }

  /** Into the pool of its node, or out of it. */
  relocate(name: string): Promise<void> {
    const { storageOf } = this.#cluster.stage.leader();
    const isPooled =
      storageOf(this.#cluster.records(name)[0]?.home?.nodeId ?? '', name) === VolumeStorage.POOL;
    const storage = isPooled ? VolumeStorage.DOCKER : VolumeStorage.POOL;
    return this.#act(isPooled ? 'leave a pool' : 'enter a pool', name, (tx, id) =>
      beginMove(tx, this.#env, { id, nodeId: '', storage }, storageOf),
    );
  }

  cancel(name: string): Promise<void> {
    return this.#act('cancel', name, (tx, id) => cancelOperation(tx, this.#env, id));
  }

  setCopies(name: string, count: number): Promise<void> {
    const settings = VolumeSettings.create({ copies: { count, every: durationOf(20_000) } });
    return this.#cluster.write((tx) => updatePolicy(tx, name, { settings }, this.#env.newId));
  }

  async leaveVolumes(nodeId: string): Promise<void> {
    const request = { nodeId, leaveVolumes: true, keepAddresses: false };
    await this.#cluster.write((tx) => beginDrain(tx, request, this.#env.newId));
  }

  failOver(name: string, nodeId: string): Promise<void> {
    return this.#act('failover', name, (tx, id) => {
      const request = FailOverVolumeRequest.create({ id, nodeId });
      const { names, dataAt, operationId } = beginFailover(tx, this.#env, request);
      for (const each of names)
        this.#writes.askSince(each, operationId, hostDate(dataAt).getTime());
    });
  }

  restore(name: string, nodeId: string): Promise<void> {
    return this.#act('restore', name, (tx, recordId) => {
      const snapshot = VolumeSnapshot.create({ id: `backup@${this.#env.nowMs()}` });
      const restore = { recordId, snapshot, dataAt: undefined, nodeId };
      this.#writes.ask(name, beginRestore(tx, this.#env, restore), snapshot.id);
    });
  }

  /** Returns to the data that was set aside last. */
  revert(name: string, nodeId: string, runners: ReadonlyMap<string, JobRunner>): Promise<void> {
    const { place, directory = '' } = this.#cluster.records(name)[0]?.setAside.at(-1) ?? {};
    return this.#act('revert', name, (tx, id) => {
      const { names, operationId } = revert(tx, this.#env, {
        id,
        directory,
        nodeId,
        dryRun: false,
      });
      const directories = runners.get(place?.nodeId ?? '')?.directories;
      for (const each of names)
        this.#writes.ask(each, operationId, directories?.get(`${each}.skein-${directory}`)?.data);
    });
  }

  /** Gives up the volumes that are missing, and brings `logs` to `data`. */
  async repair(names: readonly string[]): Promise<void> {
    const cluster = this.#cluster;
    const missing = names.filter(
      (name) => cluster.records(name)[0]?.state === VolumeRecordState.MISSING,
    );
    for (const name of missing) {
      this.#count('a volume is missing');
      await this.reset(name);
    }
    const [data, logs] = ['data', 'logs'].map((name) => cluster.records(name)[0]?.home?.nodeId);
    const home = cluster.engines.find(({ id }) => id === data);
    if (home !== undefined && logs !== undefined && logs !== data) await this.adopt('logs', home);
  }
}
