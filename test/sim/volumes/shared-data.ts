/** What must hold whenever a container of the application starts. It uses neither the data model nor the leader's rules. */
import assert from 'node:assert/strict';
import type { Commit } from '../../../src/main/cluster/store/transaction.ts';
import { millisOf } from '../../../src/shared/model/time.ts';
import type { Consequence } from '../../../src/shared/wire/gen/consequences.ts';
import type { Service, Task } from '../../../src/shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../src/shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  TaskState,
  UpdateConfigUpdateOrder,
} from '../../../src/shared/wire/gen/types.ts';
import { type Harm, isExcused } from '../../support/excused-harms.ts';
import type { VolumeCluster } from './cluster.ts';
import { type Container, mountsOf, type SimulatedEngine } from './engine.ts';

export const KINDS = ['named', 'bind', 'o: bind', 'anonymous', 'nfs'] as const;
export type Kind = (typeof KINDS)[number];

export const isOnNode = (kind: Kind | undefined): boolean => kind !== 'anonymous' && kind !== 'nfs';

const WRITE_MS = 400;

const roleOf = (service: string): string => service.replace(/-\d+$/, '');
const dataOf = (task: Task): readonly string[] =>
  mountsOf(task).map(({ target }) => target.slice(1));
const imageOf = ({ spec: { runtime } }: Task): string =>
  runtime?.case === 'container' ? runtime.value.image : '';

export class SharedData {
  readonly #cluster: VolumeCluster;
  readonly #kinds: Readonly<Record<string, Kind>>;
  readonly #isLabelled: boolean;
  readonly #count: (what: string) => void;
  /** When each fact, such as "n1 is down", was last true; Infinity while it is. */
  readonly #trueUntilMs = new Map<string, number>();
  /** By data: what the next task must find. For a directory, which never moves, that is its node. */
  readonly #latest = new Map<string, string | undefined>();
  /** The data whose loss is excused, or of which each node had its own from the start. */
  readonly #excused = new Set<string>();
  /** By service ID and slot. */
  readonly #lastStarted = new Map<string, Task>();
  readonly #removedTasks = new Set<string>();

  constructor(
    cluster: VolumeCluster,
    kinds: Readonly<Record<string, Kind>>,
    isLabelled: boolean,
    count: (what: string) => void,
  ) {
    this.#cluster = cluster;
    this.#kinds = kinds;
    this.#isLabelled = isLabelled;
    this.#count = count;
    cluster.stage.store.watch((commit) => this.#onCommit(commit));
    this.#write();
  }

  /** The user answers yes to each dangerous change. Nobody is asked about the other warnings. */
  noteWarnings({ annotations }: ServiceSpec, consequences: readonly Consequence[]): void {
    const hasSwarmDefaults = annotations.labels['com.skein.defaults'] !== 'compose';
    for (const consequence of consequences) {
      const { data, text, dangerous } = consequence;
      this.#cluster.world.note(`warning: ${text}`);
      const harm = this.#harmOf(consequence);
      if (harm !== undefined && (dangerous || (hasSwarmDefaults && isExcused(harm))))
        this.#excused.add(data.replace(/.*\//, ''));
    }
  }

  #harmOf({ code, text }: Consequence): Harm | undefined {
    if (code === 'discarded')
      return "a service with Swarm's defaults leaves an anonymous volume behind";
    return !this.#isLabelled && text.includes('separate')
      ? "further replicas of a service with Swarm's defaults get separate data"
      : undefined;
  }

  check(engine: SimulatedEngine, { task }: Container): void {
    for (const data of dataOf(task)) {
      const kind = this.#kinds[data];
      this.#count(`a start on data of the kind ${kind}`);
      if (kind === 'anonymous') this.#checkAnonymous(engine, task, data);
      else this.#checkWriters(engine, task, data);
      if (isOnNode(kind)) this.#checkContent(engine, task, data);
    }
    this.#lastStarted.set(`${task.serviceId}.${task.slot}`, task);
  }

  #onCommit({ changes }: Commit): void {
    for (const { kind, object } of changes) {
      if (kind === 'node')
        this.#note(`${object.id} is down`, object.status.state === NodeStatusState.DOWN);
      if (kind === 'service') this.#onService(object);
      if (kind === 'task' && object.desiredState === TaskState.REMOVE)
        this.#removedTasks.add(object.id);
    }
  }

  #onService({ id, spec: { mode, update } }: Service): void {
    const hasReplicas = mode?.case === 'replicated' && mode.value.replicas > 1n;
    this.#note(`${id} has replicas`, hasReplicas);
    this.#note(`${id} starts first`, update?.order === UpdateConfigUpdateOrder.START_FIRST);
    if (hasReplicas && !this.#isLabelled && !this.#latest.has('files')) this.#excused.add('files');
  }

  #note(fact: string, isTrue: boolean): void {
    if (isTrue || this.#trueUntilMs.get(fact) === Infinity)
      this.#trueUntilMs.set(fact, isTrue ? Infinity : this.#cluster.stage.nowMs());
  }

  /** Whether the fact was true at any time in the task's life. */
  #held(fact: string, { meta }: Task): boolean {
    return (this.#trueUntilMs.get(fact) ?? -Infinity) >= millisOf(meta.createdAt);
  }

  #write(): void {
    const { world, engines } = this.#cluster;
    world.after(WRITE_MS, () => this.#write());
    for (const engine of engines) {
      for (const data of engine.running.flatMap(({ task }) => dataOf(task))) {
        if (this.#kinds[data] !== 'named') continue;
        engine.volumes.set(data, `${engine.id}@${world.time.nowMs()}`);
        this.#latest.set(data, engine.volumes.get(data));
      }
    }
  }

  /** Other roles write beside a task on purpose. Its own role does so only if the user has asked for that. */
  #checkWriters(engine: SimulatedEngine, task: Task, data: string): void {
    const engines = this.#kinds[data] === 'nfs' ? this.#cluster.engines : [engine];
    for (const { task: other } of engines.flatMap(({ running }) => running)) {
      if (roleOf(other.serviceAnnotations.name) !== roleOf(task.serviceAnnotations.name)) continue;
      // Either of them may have been released first.
      const newer = millisOf(other.meta.createdAt) > millisOf(task.meta.createdAt) ? other : task;
      const isAsked =
        this.#held(`${newer.serviceId} starts first`, newer) ||
        (this.#held(`${newer.serviceId} has replicas`, newer) &&
          (this.#isLabelled || other.slot !== task.slot));
      const isFailover =
        other.nodeId !== task.nodeId &&
        [task, other].some((each) => this.#held(`${each.nodeId} is down`, each));
      assert.ok(
        isAsked || isFailover,
        `${task.id} starts on ${engine.id} while ${other.id} writes to ${data}`,
      );
      this.#count('a second writer that was asked for');
    }
  }

  #checkContent(engine: SimulatedEngine, task: Task, data: string): void {
    if (this.#excused.has(data)) return;
    const starts = `${task.id} of ${task.serviceAnnotations.name} starts on ${engine.id}`;
    const found = this.#kinds[data] === 'named' ? engine.volumes.get(data) : engine.id;
    const latest = this.#latest.getOrInsert(data, found);
    assert.equal(found, latest, `${starts} with ${found} in ${data}, not ${latest}`);
    const elsewhere = this.#cluster.engines.find(
      (other) => other !== engine && other.running.some((each) => dataOf(each.task).includes(data)),
    );
    assert.equal(elsewhere?.id, undefined, `${starts} while ${elsewhere?.id} writes to ${data}`);
  }

  /** An unchanged restart on the same node keeps the volume. Any other loss needs an excuse. */
  #checkAnonymous(engine: SimulatedEngine, task: Task, data: string): void {
    const last = this.#lastStarted.get(`${task.serviceId}.${task.slot}`);
    if (last === undefined || task.annotations.labels['com.skein.volumes-from'] === last.id) return;
    const isRestart =
      last.nodeId === engine.id &&
      imageOf(last) === imageOf(task) &&
      !this.#removedTasks.has(last.id) &&
      !this.#held(`${task.serviceId} starts first`, task);
    assert.ok(
      !isRestart && this.#excused.has(data),
      `${task.id} starts on ${engine.id} without the anonymous volume of ${last.id}`,
    );
  }
}
