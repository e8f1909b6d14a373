/**
 * A node's side of `VolumeJobs`, on a simulated engine's disk. Data is a string, and a directory that is
 * being written holds TORN. It does what its jobs say, and fails the run if that would destroy data.
 */
import assert from 'node:assert/strict';
import { StoreError } from '../../../src/main/cluster/store/transaction.ts';
import { pullPolicyOf } from '../../../src/shared/model/images/pull-policy.ts';
import { isKnownCopy } from '../../../src/shared/model/data/unknown-copies.ts';
import { timestampOf } from '../../../src/shared/model/time.ts';
import { RpcError } from '../../../src/shared/rpc/errors.ts';
import type { Task } from '../../../src/shared/wire/gen/objects.ts';
import {
  type HeldCopy,
  type JobVolume,
  TransferKind,
  VolumeAbilities,
  type VolumeJob,
  VolumeJobStatus,
  VolumeJobStatusState,
  VolumePool,
} from '../../../src/shared/wire/gen/volume_jobs.ts';
import { type CopyStamp, VolumeStorage } from '../../../src/shared/wire/gen/volume_records.ts';
import type { VolumeCluster } from './cluster.ts';
import { type Container, mountsOf, type SimulatedEngine } from './engine.ts';

const { RUNNING, DONE, FAILED } = VolumeJobStatusState;

const { UNCHANGED, POOL, DOCKER } = VolumeStorage;

export const TORN = 'torn';
/** What a copy holds after someone has changed its files. */
const DAMAGED = 'damaged';
const TICK_MS = 500;
/** How long a receiver waits for its sender. */
const PATIENCE_TICKS = 60;

type Running = {
  readonly job: VolumeJob;
  status: VolumeJobStatus;
  ticks: number;
  waited: number;
  /** What is being sent, in the order of the job's volumes. */
  payload?: readonly string[];
};

export type Directory = {
  /** A restore has filled it, and has not put it in place. */
  readonly isDownload?: boolean;
  readonly data: string;
  readonly sealed?: VolumeJobStatus;
  /** Of a standby copy. */
  readonly capturedAt?: VolumeJobStatus['capturedAt'];
  readonly stamp?: CopyStamp | undefined;
};

const keyOf = (name: string, directory: string): string => `${name}.skein-${directory}`;

const filledOf = ({ recordId }: JobVolume) => ({ recordId, bytes: 1, dataAt: undefined });

export class JobRunner {
  readonly engine: SimulatedEngine;
  readonly directories = new Map<string, Directory>();
  /** By volume: which record's data it holds. */
  readonly markers = new Map<string, { readonly recordId: string; readonly epoch: number }>();
  /** The names of the volumes and directories in its pool. */
  readonly pooled = new Set<string>();
  abilities = VolumeAbilities.create({
    hasRsync: true,
    hasRestic: true,
    freeBytes: 2 ** 40,
    port: 7947,
  });
  /** As version 0.5.0, it neither stamps, reports nor guards its copies. */
  isOld = false;
  /** How long a job takes. */
  jobTicks = 6;
  /** The same for a job that receives data. */
  receiveTicksOf: (job: VolumeJob) => number = () => this.jobTicks;
  /** The error with which a job fails here, if it does. */
  failure: (job: VolumeJob) => string | undefined = () => undefined;
  /** The images that its jobs have pulled. */
  readonly images = new Set<string>();
  /** Why the node cannot pull an image, if it cannot. */
  pullError: (image: string) => string | undefined = () => undefined;
  /** How long a pull takes. */
  pullTicks = 4;
  /** How often it has asked a registry. */
  pulls = 0;
  /** Called when the node's leases have changed. */
  onLeases: () => void = () => undefined;
  /** Every job that this node has been given. */
  readonly seen: VolumeJob[] = [];
  readonly #cluster: VolumeCluster;
  readonly #peers: ReadonlyMap<string, JobRunner>;
  #leaseVersions = '';
  #jobs = new Map<string, Running>();
  #report: () => void = () => undefined;
  #hangUp: () => void = () => undefined;

  constructor(
    cluster: VolumeCluster,
    engine: SimulatedEngine,
    peers: ReadonlyMap<string, JobRunner>,
  ) {
    this.#cluster = cluster;
    this.engine = engine;
    this.#peers = peers;
  }

  start(): void {
    this.#connect();
    this.#tick();
  }

  /** The leader learns of it with the node's next report. */
  setPool(fields: Partial<VolumePool> = {}): void {
    const pool = VolumePool.create({ freeBytes: 2 ** 40, ...fields });
    this.abilities = { ...this.abilities, pool };
    this.#report();
  }

  storageOf(name: string): VolumeStorage {
    if (!this.engine.volumes.has(name)) return UNCHANGED;
    return this.pooled.has(name) ? POOL : DOCKER;
  }

  #place(name: string, isPooled: boolean): void {
    assert.ok(!isPooled || this.abilities.pool, `${this.engine.id} has no pool for ${name}`);
    if (isPooled) this.pooled.add(name);
    else this.pooled.delete(name);
  }

  /** The host loses its power. With `isSilent` the leader does not see the connection close. */
  kill(isSilent: boolean): void {
    this.engine.isCutOff = true;
    for (const container of this.engine.running) this.engine.crash(container);
    this.#jobs = new Map();
    this.#report = () => undefined;
    if (!isSilent) this.#hangUp();
  }

  /** The daemon stops in order. The containers keep running. */
  stopDaemon(): void {
    this.engine.stopDaemon();
    this.#jobs = new Map();
    this.#report = () => undefined;
    this.#hangUp();
  }

  revive(): void {
    this.engine.isCutOff = false;
    this.#hangUp();
  }

  /** Someone changes the files of a complete copy. */
  damage(name: string, directory: string): void {
    const found = this.directories.get(keyOf(name, directory));
    if (found?.sealed) this.directories.set(keyOf(name, directory), { ...found, data: DAMAGED });
  }

  isWriting(name: string): boolean {
    return this.engine.running.some(({ task }) =>
      mountsOf(task).some(({ source, readonly }) => source === name && !readonly),
    );
  }

  #connect(): void {
    const { world } = this.#cluster;
    const again = (): void => void world.after(200 + world.upTo(2000), () => this.#connect());
    if (this.engine.isCutOff) return again();
    this.#session()
      .catch((error: unknown) => {
        if (!(error instanceof RpcError) && !(error instanceof StoreError)) world.fail(error);
      })
      .then(again, world.fail);
  }

  async #session(): Promise<void> {
    const { id } = this.engine;
    const { volumeJobs: calls, inventories } = this.#cluster.stage.leader();
    inventories.set(id, (name) => this.storageOf(name));
    const lists = calls.open(id, 'WatchJobs', {});
    const broken = Promise.withResolvers<void>();
    this.#hangUp = broken.resolve;
    this.#report = () => {
      const jobs = [...this.#jobs.values()].map(({ status }) => status);
      const copies = this.isOld ? [] : this.#copies();
      calls.ask(id, 'ReportJobs', { abilities: this.abilities, jobs, copies }).catch(broken.reject);
    };
    const follow = async (): Promise<void> => {
      for (;;) {
        const { jobs, leaseVersions } = await lists.next();
        if (this.engine.isCutOff) continue;
        if (leaseVersions.join() !== this.#leaseVersions) this.onLeases();
        this.#leaseVersions = leaseVersions.join();
        this.#jobs = new Map(
          jobs.map((job) => [job.id, this.#jobs.get(job.id) ?? this.#begin(job)]),
        );
        this.#report();
      }
    };
    try {
      await Promise.race([broken.promise, follow()]);
    } finally {
      this.#report = () => undefined;
      void lists.cancel();
    }
  }

  #copies(): HeldCopy[] {
    return Array.from(this.directories, ([key, { capturedAt, stamp }]) => {
      const [name = '', directory = ''] = key.split('.skein-');
      return { name, directory, capturedAt, stamp, bytes: 1, verified: true };
    });
  }

  #whyNotChanged({ volumes }: VolumeJob): string | undefined {
    const isKnown = ({ name, directory, history }: JobVolume): boolean =>
      !history || isKnownCopy(history, this.directories.get(keyOf(name, directory))?.stamp);
    return this.isOld || volumes.every(isKnown) ? undefined : 'it holds an unknown copy';
  }

  #begin(job: VolumeJob): Running {
    this.seen.push(job);
    const what = job.volumes.map(
      ({ name, directory, epoch }) => `${keyOf(name, directory)}@${epoch}`,
    );
    this.#cluster.world.note(`${this.engine.id}: job ${job.id} ${job.work?.case} ${what.join()}`);
    const [first] = job.volumes;
    const sealed = this.directories.get(keyOf(first?.name ?? '', first?.directory ?? ''))?.sealed;
    const status = sealed?.id === job.id ? sealed : VolumeJobStatus.create({ id: job.id });
    return { job, status, ticks: 0, waited: 0 };
  }

  #tick(): void {
    this.#cluster.world.after(TICK_MS, () => this.#tick());
    if (this.engine.isCutOff || this.engine.hasDiskFailed) return;
    for (const running of this.#jobs.values()) {
      if (running.status.state !== RUNNING) continue;
      this.#work(running);
      if (running.status.state !== RUNNING) this.#report();
    }
  }

  /** Of the application's services without the label, whose further replicas the leader does not stop for a move. */
  #unsharedWriters(name: string): readonly Container[] {
    return (this.engine.isSkein ? this.engine.running : []).filter(
      ({ task }) =>
        !('com.skein.data' in task.serviceAnnotations.labels) &&
        mountsOf(task).some(({ source }) => source === name),
    );
  }

  #isStillWritten(kind: TransferKind, volumes: readonly JobVolume[]): boolean {
    return (
      kind === TransferKind.FINAL &&
      volumes.some(({ name }) => this.#unsharedWriters(name).length > 0)
    );
  }

  /** A node sends only data that it has (VND4). */
  #whyNotSent({ work, volumes }: VolumeJob): string | undefined {
    if (work?.case !== 'send' && work?.case !== 'relocate') return undefined;
    if (work.value.kind === TransferKind.DIRECTORY) return undefined;
    if (this.#isStillWritten(work.value.kind, volumes))
      return 'a container still writes to the volume';
    const missing = volumes.find(({ name }) => !this.engine.volumes.has(name));
    return missing && `volume ${missing.name} is missing`;
  }

  #work(running: Running): void {
    const { job } = running;
    const error = this.failure(job) ?? this.#whyNotSent(job) ?? this.#whyNotChanged(job);
    if (error !== undefined) return end(running, { state: FAILED, error });
    const kind = job.work?.case;
    if (kind === 'send') return;
    if (kind === 'receive' || kind === 'restore' || kind === 'relocate') return this.#fill(running);
    running.ticks += 1;
    if (job.work?.case === 'pull') return this.#pull(running, job.work.value.tasks);
    if (running.ticks < this.jobTicks) return;
    if (job.work?.case === 'check') return this.#check(running, job.work.value.acceptsChanges);
    if (kind === 'setAside' && job.volumes.some(({ name }) => this.isWriting(name))) return;
    for (const volume of job.volumes) {
      if (kind === 'discard') this.directories.delete(keyOf(volume.name, volume.directory));
      if (kind === 'setAside' && this.#isOutdated(volume))
        this.#setAside(volume.name, volume.directory);
      if (kind === 'swap') this.#swap(volume);
    }
    const filled = job.volumes.filter(({ name, directory, asideDirectory }) =>
      this.directories.has(keyOf(name, kind === 'swap' ? asideDirectory : directory)),
    );
    end(running, { state: DONE, filled: filled.map(filledOf) });
  }

  #pull(running: Running, tasks: readonly Task[]): void {
    for (const { spec, serviceAnnotations } of tasks) {
      const image = spec.runtime?.case === 'container' ? spec.runtime.value.image : '';
      if (this.images.has(image) && pullPolicyOf(serviceAnnotations.labels) !== 'always') continue;
      if (running.ticks < this.pullTicks) return;
      this.pulls += 1;
      const error = this.pullError(image);
      if (error === undefined) this.images.add(image);
      else if (!this.images.has(image)) return end(running, { state: FAILED, error });
    }
    const isGone = running.job.volumes.some(
      ({ name, directory }) => directory !== '' && !this.directories.has(keyOf(name, directory)),
    );
    end(running, isGone ? { state: FAILED, error: 'its copy was deleted' } : { state: DONE });
  }

  #check(running: Running, acceptsChanges: boolean): void {
    const { volumes } = running.job;
    const find = (name: string, directory: string): Directory =>
      this.directories.get(keyOf(name, directory)) ?? { data: TORN };
    const isChanged = ({ data }: Directory): boolean => data === DAMAGED && !acceptsChanges;
    const isSound = (found: Directory): boolean => found.data !== TORN && !isChanged(found);
    end(running, {
      state: DONE,
      filled: volumes.flatMap(({ recordId, name, directory }) =>
        isSound(find(name, directory))
          ? {
              recordId,
              bytes: 1,
              dataAt: this.isOld ? undefined : find(name, directory).capturedAt,
            }
          : [],
      ),
      changedIds: volumes.flatMap(({ recordId, name, directory }) =>
        isChanged(find(name, directory)) ? recordId : [],
      ),
      spares: volumes.flatMap(({ recordId, name, spareDirectory }) => {
        const spare = find(name, spareDirectory);
        return isSound(spare) ? { recordId, capturedAt: spare.sealed?.capturedAt } : [];
      }),
    });
  }

  #isOutdated({ name, recordId, epoch }: JobVolume): boolean {
    const marker = this.markers.get(name);
    return marker === undefined || (marker.recordId === recordId && marker.epoch < epoch);
  }

  #setAside(name: string, directory: string): void {
    const data = this.engine.volumes.get(name);
    if (data === undefined) return;
    assert.ok(!this.directories.has(keyOf(name, directory)), `${directory} would be overwritten`);
    const isPooled = this.pooled.delete(name);
    // As on a real node, an empty volume leaves no directory.
    if (data !== '') {
      this.directories.set(keyOf(name, directory), { data });
      this.#place(keyOf(name, directory), isPooled);
    }
    this.engine.volumes.delete(name);
    this.markers.delete(name);
  }

  #swap({ name, recordId, directory, asideDirectory, epoch }: JobVolume): void {
    const marker = this.markers.get(name);
    if (marker?.recordId === recordId && marker.epoch === epoch) return;
    const { data = TORN } = this.directories.get(keyOf(name, directory)) ?? {};
    assert.notEqual(data, TORN, `${this.engine.id} swaps in incomplete data`);
    // As a real node does, it stops a further replica that has begun a volume of its own here meanwhile.
    for (const container of this.#unsharedWriters(name)) this.engine.crash(container);
    assert.ok(!this.isWriting(name), `${this.engine.id} swaps under a writer`);
    this.#setAside(name, asideDirectory);
    this.engine.volumes.set(name, data);
    this.#place(name, this.pooled.delete(keyOf(name, directory)));
    this.directories.delete(keyOf(name, directory));
    this.markers.set(name, { recordId, epoch });
  }

  /** What the sender has for this job now; undefined if it is dead or does not have the job. */
  #offer({ id, work, volumes }: VolumeJob): readonly string[] | undefined {
    if (work?.case !== 'receive' && work?.case !== 'relocate')
      return volumes.map(({ restore }) => Buffer.from(restore).toString());
    const sender = work.case === 'relocate' ? this : this.#peers.get(work.value.from?.nodeId ?? '');
    if (sender === undefined || sender.#jobs.get(id)?.status.state !== RUNNING) return undefined;
    if (sender.engine.hasDiskFailed) return undefined;
    if (sender.#isStillWritten(work.value.kind, volumes)) return undefined;
    return volumes.map(({ name, sourceDirectory }) => {
      const { kind } = work.value;
      const isWritten = sender.isWriting(name);
      assert.ok(kind !== TransferKind.FINAL || !isWritten, 'a task writes during the final pass');
      if (kind === TransferKind.DIRECTORY)
        return sender.directories.get(keyOf(name, sourceDirectory))?.data ?? TORN;
      return kind === TransferKind.LIVE ? TORN : (sender.engine.volumes.get(name) ?? TORN);
    });
  }

  #fill(running: Running): void {
    const { job } = running;
    const offer = this.#offer(job);
    if (offer === undefined) {
      if ((running.waited += 1) > PATIENCE_TICKS)
        end(running, { state: FAILED, error: 'connection lost' });
      return;
    }
    if (running.payload === undefined) end(running, { capturedAt: timestampOf(this.engine.nowMs) });
    const payload = (running.payload ??= offer);
    const isDone = (running.ticks += 1) >= this.receiveTicksOf(job);
    if (isDone)
      end(running, {
        state: DONE,
        filled: job.volumes.map(filledOf),
      });
    const isCapture = job.work?.case === 'receive' && job.work.value.kind === TransferKind.CAPTURE;
    const capturedAt = isCapture ? running.status.capturedAt : undefined;
    for (const [at, { name, directory, storage, stamp }] of job.volumes.entries()) {
      this.#place(keyOf(name, directory), (storage || this.storageOf(name)) === POOL);
      const content = isDone
        ? {
            data: payload[at] ?? TORN,
            sealed: running.status,
            capturedAt,
            isDownload: job.work?.case === 'restore',
            stamp: this.isOld ? undefined : stamp,
          }
        : { data: TORN };
      this.directories.set(keyOf(name, directory), content);
    }
  }
}

function end(running: Running, change: Partial<VolumeJobStatus>): void {
  running.status = { ...running.status, ...change };
}
