/** A Skein worker with its disk: it also reports its volumes, carries out orders, and gives images their VOLUME. A single file is one more volume there. */
import { createHash } from 'node:crypto';
import { StoreError } from '../../../../src/main/cluster/store/transaction.ts';
import {
  ANONYMOUS,
  DATA_FROM_LABEL,
  VOLUMES_FROM_LABEL,
} from '../../../../src/shared/model/data/node-data.ts';
import { keptVersionsOf } from '../../../../src/shared/model/data/mount-labels.ts';
import { EPOCH_LABEL, RECORD_LABEL } from '../../../../src/shared/model/data/volume-guard.ts';
import { FACTS } from '../../../../src/shared/model/nodes/facts.ts';
import { RpcError } from '../../../../src/shared/rpc/errors.ts';
import { SentChanges } from '../../../../src/shared/wire/gen/consequences.ts';
import { TaskMounts } from '../../../../src/shared/wire/gen/mounts.ts';
import type { Task } from '../../../../src/shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../src/shared/wire/gen/specs.ts';
import { Mount, MountType, NodeStatusState } from '../../../../src/shared/wire/gen/types.ts';
import { FilePart, type VolumeOrder } from '../../../../src/shared/wire/gen/volumes.ts';
import { imageOf } from '../../releases/shop.ts';
import { type Container, mountsOf, type SimulatedEngine } from '../engine.ts';
import type { JobRunner } from '../job-runner.ts';
import type { Manager } from './manager.ts';
import { STACK_LABEL, TARGET } from './project.ts';
import type { Writes } from './writes.ts';

/** The leader's own limit runs in real time. */
const ORDER_TIMEOUT_MS = 45_000;
/** A node tries so often to delete a volume that is in use. */
const IN_USE_ATTEMPTS = 30;

/** A volume or a directory beside it. */
export type Place = {
  readonly host: Host;
  /** Of the volume. */
  readonly name: string;
  /** Empty for the volume itself. */
  readonly directory: string;
  readonly data: string;
  readonly isStandbyCopy: boolean;
  /** Of a restore that has not finished. */
  readonly isDownload?: boolean;
};

const hasImageVolume = (task: Task): boolean => imageOf(task).startsWith('with-volume');

/** Whether this name on a host's disk is that of a single file. */
export const isFile = (name: string): boolean => name.startsWith('./');

function withMount(task: Task, mount: Mount): Task {
  const { runtime } = task.spec;
  if (runtime?.case !== 'container') return task;
  const value = { ...runtime.value, mounts: [mount] };
  return { ...task, spec: { ...task.spec, runtime: { case: 'container', value } } };
}

export class Host {
  readonly runner: JobRunner;
  readonly engine: SimulatedEngine;
  /** The volumes that were created with driver options. */
  readonly withOptions = new Set<string>();
  /** Its disk is destroyed, and it never returns. */
  isGone = false;
  readonly #manager: Manager;
  readonly #writes: Writes;
  /** By volume: its stack label, which its copies on other hosts get too. */
  readonly #stacks: Map<string, string>;
  /** By task: the mount of its image's VOLUME, or of its single file. */
  readonly #imageMounts = new Map<string, Mount>();
  #report: () => void = () => undefined;
  #hangUp: () => void = () => undefined;

  constructor(runner: JobRunner, manager: Manager, writes: Writes, stacks: Map<string, string>) {
    this.runner = runner;
    const engine = (this.engine = runner.engine);
    this.#manager = manager;
    this.#writes = writes;
    this.#stacks = stacks;
    engine.isSkein = true;
    engine.stopMs = 500;
    engine.plugins = ['previews', 'files', 'file-copies'].map((name) => ({
      type: FACTS.mounts,
      name,
    }));
    engine.onCreate = ({ source, volumeOptions }) =>
      void stacks.set(source, volumeOptions?.labels[STACK_LABEL] ?? '');
    engine.amend = (task) => {
      const mount = this.#imageMounts.get(task.id);
      return mount === undefined ? task : withMount(task, mount);
    };
  }

  get id(): string {
    return this.engine.id;
  }

  /** Whether it is connected, and `skein node ls` says so too. */
  get isUp(): boolean {
    const node = this.#manager.store.view((view) => view.nodes.get(this.id));
    return !this.engine.isCutOff && node?.status.state === NodeStatusState.READY;
  }

  get isActive(): boolean {
    const node = this.#manager.store.view((view) => view.nodes.get(this.id));
    return node?.spec.availability === NodeSpecAvailability.ACTIVE;
  }

  get places(): Place[] {
    const volumes = Array.from(this.engine.volumes, ([name, data]) => {
      return { host: this, name, directory: '', data, isStandbyCopy: false };
    });
    const directories = Array.from(this.runner.directories, ([key, content]) => {
      const { data, capturedAt, isDownload = false } = content;
      const [name = '', directory = ''] = key.split('.skein-');
      return {
        host: this,
        name,
        directory,
        data,
        isStandbyCopy: capturedAt !== undefined,
        isDownload,
      };
    });
    return [...volumes, ...directories];
  }

  start(): void {
    this.runner.start();
    this.#connect();
  }

  /** Sends what has changed on its disk. */
  report(): void {
    this.#report();
  }

  revive(): void {
    this.runner.revive();
    this.#hangUp();
  }

  destroyDisk(): void {
    this.isGone = true;
    this.engine.volumes.clear();
    this.runner.directories.clear();
  }

  /** Call it just before the container starts. */
  mount(container: Container): void {
    if (hasImageVolume(container.task)) this.#mountImageVolume(container);
    for (const { name, writes } of keptVersionsOf(container.task.spec))
      this.#attach(container, Mount.create({ source: name, target: TARGET, readonly: !writes }));
    for (const { source, volumeOptions } of mountsOf(container.task)) {
      const { [RECORD_LABEL]: recordId, [EPOCH_LABEL]: epoch } = volumeOptions?.labels ?? {};
      if (recordId === undefined || epoch === undefined) continue;
      const marker = this.runner.markers.get(source);
      if (marker?.recordId === recordId && marker.epoch >= Number(epoch)) continue;
      this.runner.markers.set(source, { recordId, epoch: Number(epoch) });
    }
  }

  /** The volume that the leader names, that of the task that the leader names, or a new one. */
  #mountImageVolume(container: Container): void {
    const { id, annotations } = container.task;
    const from = annotations.labels[VOLUMES_FROM_LABEL] ?? annotations.labels[DATA_FROM_LABEL];
    const inherited = this.#imageMounts.get(from ?? '')?.source ?? '';
    const source = this.engine.volumes.has(inherited)
      ? inherited
      : createHash('sha256').update(id).digest('hex');
    const [kept] = mountsOf(container.task);
    this.#attach(
      container,
      kept ?? Mount.create({ type: MountType.VOLUME, source, target: TARGET }),
    );
  }

  #attach(container: Container, mount: Mount): void {
    if (!this.engine.volumes.has(mount.source)) this.engine.volumes.set(mount.source, 'empty');
    this.#imageMounts.set(container.task.id, mount);
    container.task = withMount(container.task, mount);
  }

  #isWritten(name: string): boolean {
    return this.#writes.lastIn(this.engine.volumes.get(name)) !== undefined;
  }

  /** Returns the function to call once the leader has a report of what these volumes hold now. */
  #onReported(names: readonly string[]): () => void {
    const writes = names.flatMap(
      (name) => this.#writes.lastIn(this.engine.volumes.get(name)) ?? [],
    );
    return () => {
      for (const write of writes) write.isReported = true;
    };
  }

  #volumes() {
    return [...this.engine.volumes.keys()]
      .filter((name) => !isFile(name) && (!ANONYMOUS.test(name) || this.#isWritten(name)))
      .map((name) => ({
        name,
        stack: this.#stacks.get(name) ?? '',
        size: { bytes: Number(this.#isWritten(name)) },
        isLocal: !this.withOptions.has(name),
        key: this.withOptions.has(name) ? `/mnt/${name}` : '',
        ...this.runner.markers.get(name),
      }));
  }

  #taskMounts(): TaskMounts[] {
    return [...this.engine.containers.keys()].flatMap((taskId) => {
      const volume = this.#imageMounts.get(taskId)?.source;
      if (volume === undefined) return [];
      if (isFile(volume)) {
        const changedFiles = this.#isWritten(volume) ? [{ target: TARGET, path: volume }] : [];
        return TaskMounts.create({ taskId, changedFiles });
      }
      const writtenVolumes = this.#isWritten(volume) ? [{ target: TARGET, volume }] : [];
      const anonymousTargets = [TARGET];
      return TaskMounts.create({ taskId, anonymousTargets, isWatched: true, writtenVolumes });
    });
  }

  #connect(): void {
    const { world } = this.#manager;
    const again = (): void => void world.after(200 + world.upTo(2000), () => this.#connect());
    if (this.engine.isCutOff) return again();
    this.#session()
      .catch((error: unknown) => {
        if (!(error instanceof RpcError) && !(error instanceof StoreError)) world.fail(error);
      })
      .then(again, world.fail);
  }

  async #session(): Promise<void> {
    const { nodeVolumes, mounts } = this.#manager;
    const orders = nodeVolumes.open(this.id, 'WatchOrders', {});
    const broken = Promise.withResolvers<void>();
    const sent = new Map<string, string>();
    const isNews = (key: string, value: unknown): boolean => {
      const [before, text] = [sent.get(key), JSON.stringify(value)];
      sent.set(key, text);
      return text !== before;
    };
    this.#hangUp = broken.resolve;
    this.#report = () => {
      if (this.engine.isCutOff) return;
      const volumes = this.#volumes();
      const tasks = this.#taskMounts().filter((each) => isNews(each.taskId, each));
      if (isNews('', volumes)) nodeVolumes.ask(this.id, 'Report', { volumes }).catch(broken.reject);
      if (tasks.length === 0) return;
      const names = tasks.flatMap(({ taskId }) => this.#imageMounts.get(taskId)?.source ?? []);
      mounts.ask(this.id, 'Report', { tasks }).then(this.#onReported(names), broken.reject);
    };
    const follow = async (): Promise<void> => {
      for (;;) this.#complete(await orders.next());
    };
    this.#report();
    try {
      await Promise.race([broken.promise, follow()]);
    } finally {
      this.#report = () => undefined;
      void orders.cancel();
    }
  }

  #complete(order: VolumeOrder, attempt = 1): void {
    const { world, nodeVolumes } = this.#manager;
    const answer = (outcome: object, examined: readonly string[] = []): void =>
      void nodeVolumes
        .ask(this.id, 'CompleteOrder', { ...outcome, id: order.id })
        .then(this.#onReported(examined), world.fail);
    world.after(world.upTo(1000), () => {
      const isInUse = this.engine.running.some(
        ({ task }) => mountsOf(task)[0]?.source === order.name,
      );
      if (isInUse && attempt < IN_USE_ATTEMPTS) return this.#complete(order, attempt + 1);
      if (!this.engine.isCutOff)
        return answer(this.#carryOut(order), order.archive && [order.archive.volume]);
      world.after(ORDER_TIMEOUT_MS, () => answer({ error: 'the node did not respond' }));
    });
  }

  /** Earlier changes stay beside the file. */
  #writeFile({ name: path, data }: FilePart): FilePart {
    const { volumes } = this.engine;
    const earlier = volumes.get(path);
    if (earlier !== undefined) volumes.set(`${path}.replaced-${earlier}`, earlier);
    volumes.set(path, Buffer.from(data).toString());
    return FilePart.create({ path });
  }

  #carryOut({ name, recordId, archive, readFile, writeFile }: VolumeOrder): object {
    if (writeFile !== undefined) return { file: this.#writeFile(writeFile) };
    if (readFile !== undefined) {
      const data = this.engine.volumes.get(readFile.path);
      return { file: data && FilePart.create({ data: Buffer.from(data), isLast: true }) };
    }
    if (archive !== undefined) {
      if (!this.engine.volumes.has(archive.volume)) return { error: 'no such volume' };
      const hasWrites = this.#isWritten(archive.volume);
      return { changes: SentChanges.create({ deleted: ['index.html'], hasWrites }) };
    }
    if (!this.engine.volumes.has(name)) return {};
    if (this.withOptions.has(name)) return { error: 'the volume there has driver options' };
    if ((this.runner.markers.get(name)?.recordId ?? recordId) !== recordId)
      return { error: 'the volume there belongs to another record' };
    if (!this.engine.prune(name)) return { error: 'the volume is in use' };
    this.#manager.world.note(`${this.id}: deleted volume ${name}`);
    this.runner.markers.delete(name);
    return {};
  }
}
