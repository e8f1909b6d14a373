/** A cluster whose nodes run volume jobs and whose tasks write, with the checks that every move must pass. */
import assert from 'node:assert/strict';
import type { Transaction } from '../../../src/main/cluster/store/transaction.ts';
import { beginMove } from '../../../src/main/workloads/volumes/moves/begin.ts';
import { beginFailover } from '../../../src/main/workloads/volumes/moves/failover.ts';
import { updatePolicy } from '../../../src/main/workloads/volumes/stored.ts';
import type { Env } from '../../../src/shared/kit/env.ts';
import { durationOf } from '../../../src/shared/model/time.ts';
import { hostDate } from '../../../src/shared/model/host-time.ts';
import { VolumeSettings, VolumeStorage } from '../../../src/shared/wire/gen/volume_records.ts';
import { FailOverVolumeRequest } from '../../../src/shared/wire/gen/volumes.ts';
import { alone } from '../leader/alone.ts';
import type { Listen } from '../trace.ts';
import { EPOCH_MS, World } from '../world.ts';
import { type Options, VolumeCluster } from './cluster.ts';
import { type Container, mountsOf, type SimulatedEngine } from './engine.ts';
import { JobRunner } from './job-runner.ts';

const WRITE_MS = 400;

export class MovingCluster extends VolumeCluster {
  readonly runners = new Map<string, JobRunner>();
  readonly env: Env;
  /** By volume: the last write, which the next task must find. */
  readonly latest = new Map<string, string>();
  /** The names of volumes that their tasks leave empty. */
  readonly keptEmpty = new Set<string>();
  /** By volume: the data that a user has accepted in place of the last write. */
  readonly #accepted = new Map<string, (data: string) => boolean>();

  constructor(seed: bigint, nodes: number, listen?: Listen) {
    const world = new World(seed, listen, EPOCH_MS);
    super(world, alone(world), nodes);
    this.env = world.env(this.stage.nowMs);
    for (const engine of this.engines)
      this.runners.set(engine.id, new JobRunner(this, engine, this.runners));
    this.onStart = (engine, container) => this.#checkStart(engine, container);
  }

  /** A cluster in which `db` runs. */
  static async withDb(options?: Options, seed = 1n, nodes = 3): Promise<MovingCluster> {
    const cluster = new MovingCluster(seed, nodes);
    await cluster.launch();
    await cluster.deploy('db', options);
    await cluster.pass(10);
    return cluster;
  }

  async launch(): Promise<void> {
    await this.open();
    for (const runner of this.runners.values()) runner.start();
    this.#writeData();
  }

  pass(seconds: number): Promise<void> {
    return this.world.pass(seconds * 1000);
  }

  async until(what: string, holds: () => boolean, seconds = 400): Promise<void> {
    for (let ms = 0; !holds(); ms += 100) {
      assert.ok(ms < seconds * 1000, `timed out until ${what}: ${JSON.stringify(this.records())}`);
      await this.world.pass(100);
    }
  }

  /** Of several records with this name, that of `db`: their order depends on random ids. */
  record(name = 'data') {
    const records = this.records(name);
    const own = records.find(({ users }) => users.some(({ service }) => service === 'db'));
    return own ?? records[0] ?? assert.fail(`no record of ${name}`);
  }

  runner(nodeId: string | undefined): JobRunner {
    return this.runners.get(nodeId ?? '') ?? assert.fail(`no node ${nodeId}`);
  }

  home(name = 'data'): JobRunner {
    return this.runner(this.record(name).home?.nodeId);
  }

  others(): JobRunner[] {
    return [...this.runners.values()].filter((runner) => runner !== this.home());
  }

  where(service = 'db'): string[] {
    return this.runsOn(service).map(({ id }) => id);
  }

  errorOf(service = 'db'): string {
    return this.wanted(service)[0]?.status.err ?? '';
  }

  /** Until the volume has no operation, and its task runs on its home. */
  settle(): Promise<void> {
    return this.until('db runs on its home', () => {
      const { operation, home } = this.record();
      return operation === undefined && this.where().join() === home?.nodeId;
    });
  }

  move(
    nodeId = '',
    name = 'data',
    storage: VolumeStorage = VolumeStorage.UNCHANGED,
  ): Promise<void> {
    const { id } = this.record(name);
    const { storageOf } = this.stage.leader();
    return this.write((tx) => void beginMove(tx, this.env, { id, nodeId, storage }, storageOf));
  }

  setCopies(count: number, name = 'data', everyMs = 20_000): Promise<void> {
    const settings = VolumeSettings.create({ copies: { count, every: durationOf(everyMs) } });
    return this.write((tx) => updatePolicy(tx, name, { settings }, this.env.newId));
  }

  /** The next task may lack only what was written after the time that the failover states. */
  failOver(nodeId = ''): Promise<void> {
    const request = FailOverVolumeRequest.create({ id: this.record().id, nodeId });
    return this.write((tx: Transaction) => {
      const { names, dataAt } = beginFailover(tx, this.env, request);
      for (const name of names) {
        const needed = Math.min(
          hostDate(dataAt).getTime() - WRITE_MS,
          Number(this.latest.get(name)),
        );
        this.accept(name, (data) => Number(data) >= needed);
      }
    });
  }

  accept(name: string, isAccepted: (data: string) => boolean): void {
    this.#accepted.set(name, isAccepted);
  }

  /** Whether some node has this data, in a volume or a directory. */
  keeps(data: string | undefined): boolean {
    return [...this.runners.values()].some(({ engine, directories }) =>
      [...engine.volumes.values(), ...[...directories.values()].map((each) => each.data)].includes(
        data ?? '',
      ),
    );
  }

  #checkStart(engine: SimulatedEngine, { task }: Container): void {
    for (const { source: name } of mountsOf(task)) {
      const rival = [...this.runners.values()].find(
        (each) => each.engine !== engine && !each.engine.hasDiskFailed && each.isWriting(name),
      );
      assert.equal(
        rival?.engine.id,
        undefined,
        `${task.id} starts on ${engine.id} beside another writer`,
      );
      const data = engine.volumes.get(name) ?? '';
      const latest = this.latest.get(name) ?? data;
      assert.ok(
        data === latest || this.#accepted.get(name)?.(data),
        `${task.id} starts on ${engine.id} with ${data} in ${name}, not ${latest}`,
      );
      if (data !== latest) this.#accepted.delete(name);
      this.latest.set(name, data);
    }
  }

  /** Data is the time of its last write. */
  #writeData(): void {
    this.world.after(WRITE_MS, () => this.#writeData());
    const data = String(this.world.time.nowMs());
    for (const engine of this.engines.filter(({ hasDiskFailed }) => !hasDiskFailed)) {
      for (const { source, readonly } of engine.running.flatMap(({ task }) => mountsOf(task))) {
        if (readonly) continue;
        const content = this.keptEmpty.has(source) ? '' : data;
        engine.volumes.set(source, content);
        this.latest.set(source, content);
      }
    }
  }
}
