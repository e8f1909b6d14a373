/**
 * The leader's `NodeVolumes` service: the volumes that workers report, and the orders that they get
 * (VAPI9 to VAPI11). Both are kept in memory only; workers report again to each new leader.
 */
import { REPORTED_VOLUMES_MAX } from '../../../shared/lanes/volumes.ts';
import type { Env } from '../../../shared/kit/env.ts';
import { ioTimeout } from '../../../shared/kit/io-timeout.ts';
import { type PlannedArchive, SentChanges } from '../../../shared/wire/gen/consequences.ts';
import {
  type CompleteVolumeOrderRequest,
  type ForeignContainer,
  type ReportedVolume,
  type ReportVolumesRequest,
  VolumeOrder,
} from '../../../shared/wire/gen/volumes.ts';
import { PATH_STATES, type PathState } from '../../../shared/model/data/host-paths.ts';
import { isAsked } from './node-data/find-sources.ts';
import { type PathFindings, PathSurvey } from './node-data/path-survey.ts';
import { Feed, type FeedStream } from '../../cluster/link/feed.ts';
import type { Log } from '../../log.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { implement, type Implementation } from '../../cluster/rpc/service.ts';
import { IGNORE_TASKS } from '../../cluster/store/interest.ts';
import type { Change, Store } from '../../cluster/store/transaction.ts';
import { heldBy } from './held.ts';
import { namesWithNewHolders, storeHolders } from './holders.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { VolumeStorage } from '../../../shared/wire/gen/volume_records.ts';
import type { StorageOf, VolumeHolder, VolumeInventory } from './inventory.ts';
import { believeMarkers, isGone } from './markers.ts';
import { engineOutageOf, outageMessage } from '../../../shared/model/nodes/engine-outage.ts';
import { failedPrecondition } from '../../../shared/rpc/refusals.ts';
import { nodesOfMachine } from './machines.ts';
import { hasRemovedData, removedData, reviewRemovedData } from './removed-data.ts';
import { placeOf, volumeRecords } from './stored.ts';
import { noteReport } from './unconfirmed.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { isAlive } from '../../../shared/model/states.ts';
import { REPORTED_CONTAINERS_MAX } from '../../../shared/stack/foreign-data.ts';

/** How long a node has to complete an order. It retries for 30 s while the volume is in use. */
const ORDER_TIMEOUT_MS = 45_000;
/** How long the other nodes' answers wait for a slow node. A node gives up on a path that hangs after 2 s. */
const EXAMINE_TIMEOUT_MS = 5000;

type Report = {
  readonly volumes: ReadonlyMap<string, ReportedVolume>;
  readonly isComplete: boolean;
};
type OrderStream = FeedStream<VolumeOrder> & { readonly unsent: VolumeOrder[] };
type Outcome = Partial<CompleteVolumeOrderRequest> & { readonly error: string };
type PendingOrder = { readonly nodeId: string; readonly complete: (outcome: Outcome) => void };

export class NodeVolumes implements VolumeInventory {
  readonly implementation: Implementation;
  readonly containers = new Map<string, readonly ForeignContainer[]>();
  readonly paths = new PathSurvey((paths) => this.#examine(paths));
  #onContainers: (() => void) | undefined;
  readonly #store: Store;
  readonly #env: Env;
  readonly #log: Log;
  readonly #reports = new Map<string, Report>();
  readonly #feed = new Feed<VolumeOrder, OrderStream>();
  readonly #pending = new Map<string, PendingOrder>();

  constructor(store: Store, env: Env, log: Log) {
    this.#store = store;
    this.#env = env;
    this.#log = log;
    this.implementation = implement('NodeVolumes', {
      Report: async (request, { nodeId }) => {
        await this.report(nodeId, request);
        return {};
      },
      WatchOrders: (_request, { nodeId }, sink) => {
        const unsent: VolumeOrder[] = [];
        return this.#feed.serve(sink, { key: nodeId, unsent, next: () => unsent.splice(0) });
      },
      CompleteOrder: ({ id, ...outcome }, { nodeId }) => {
        const order = this.#pending.get(id);
        if (order?.nodeId === nodeId) order.complete(outcome);
        return {};
      },
      ListHeld: (_request, { nodeId }) => ({ names: store.view((view) => heldBy(view, nodeId)) }),
    });
  }

  start(): void {
    this.#feed.start(this.#store.watch(({ changes }) => this.#onChanges(changes), IGNORE_TASKS));
  }

  stop(): void {
    this.#feed.stop();
    this.#reports.clear();
    this.containers.clear();
    this.paths.stop();
    this.#onContainers = undefined;
    for (const { complete } of this.#pending.values())
      complete({ error: 'the leader changed before the node responded' });
  }

  watchContainers(changed: () => void): void {
    this.#onContainers = changed;
  }

  readonly holders = (name: string): readonly VolumeHolder[] =>
    [...this.named(name)]
      .filter(([nodeId]) => !this.#store.head((view) => hasRemovedData(view, nodeId, name)))
      .map(([nodeId, { isLocal, key, isPooled, size, composeStartedMs }]) => ({
        nodeId,
        isLocal,
        ...(!isLocal && key !== '' && { key }),
        ...(isPooled && { isPooled }),
        ...(size?.bytes === 0 && { isEmpty: true }),
        ...(composeStartedMs > 0 && { composeStartedMs }),
      }));

  /** The volumes of this name, by node ID. */
  named(name: string): ReadonlyMap<string, ReportedVolume> {
    const found = new Map<string, ReportedVolume>();
    for (const [nodeId, { volumes }] of this.#reports) {
      const volume = volumes.get(name);
      if (volume !== undefined) found.set(nodeId, volume);
    }
    return found;
  }

  /** The stack that the engine of a node has labelled the volume with. */
  stackOf(name: string): string | undefined {
    return this.#reports
      .values()
      .map(({ volumes }) => volumes.get(name)?.stack ?? '')
      .find((stack) => stack !== '');
  }

  /** The volumes that the engine of a node has labelled with this stack. */
  namesOfStack(stack: string): string[] {
    return [...this.#reports.values()].flatMap(({ volumes }) =>
      [...volumes.values()].flatMap((volume) => (volume.stack === stack ? volume.name : [])),
    );
  }

  hasReported(nodeId: string): boolean {
    return this.#reports.has(nodeId);
  }

  volumeOn(nodeId: string, name: string): ReportedVolume | undefined {
    return this.#reports.get(nodeId)?.volumes.get(name);
  }

  readonly storageOf: StorageOf = (nodeId, name) => {
    const volume = this.volumeOn(nodeId, name);
    if (volume === undefined) return VolumeStorage.UNCHANGED;
    return volume.isPooled ? VolumeStorage.POOL : VolumeStorage.DOCKER;
  };

  /** Whether the node is connected, has reported all its volumes, and has none of this name. */
  lacks(nodeId: string, name: string): boolean {
    const report = this.#reports.get(nodeId);
    return this.takesOrders(nodeId) && report?.isComplete === true && !report.volumes.has(name);
  }

  takesOrders(nodeId: string): boolean {
    return this.#feed.get(nodeId) !== undefined;
  }

  async report(
    nodeId: string,
    {
      volumes,
      truncated,
      containers = [],
    }: Omit<ReportVolumesRequest, 'containers'> & Partial<ReportVolumesRequest>,
  ): Promise<void> {
    this.#feed.requireLeader();
    if (volumes.length > REPORTED_VOLUMES_MAX) {
      throw new RpcError(
        Code.INVALID_ARGUMENT,
        `cannot report more than ${REPORTED_VOLUMES_MAX} volumes`,
      );
    }
    const byName = new Map(volumes.map((volume) => [volume.name, volume]));
    const isFirst = !this.hasReported(nodeId);
    this.#reports.set(nodeId, { volumes: byName, isComplete: !truncated });
    if (isFirst || !deepEqual(containers, this.containers.get(nodeId) ?? [])) {
      this.containers.set(nodeId, containers.slice(0, REPORTED_CONTAINERS_MAX));
      this.#onContainers?.();
    }
    await this.#reviewRemoved(nodeId);
    await this.#believe(nodeId);
    for (const name of this.#store.head((view) => namesWithNewHolders(view, this, volumes)))
      await this.#store.update((tx) => storeHolders(tx, this, name, this.#env.newId));
    const records = this.#store.head((view) => volumeRecords.all(view));
    await Promise.all(
      records
        .filter(({ value }) => value.unconfirmed !== undefined)
        .map(({ id }) => this.#store.update((tx) => noteReport(tx, id, nodeId, byName))),
    );
  }

  /** Has the node delete a volume. Resolves with the reason if it did not, and otherwise with ''. */
  async delete(nodeId: string, name: string, recordId: string): Promise<string> {
    const { error } = await this.#order(nodeId, { name, recordId });
    if (error !== '') return error;
    this.#forget(nodeId, name);
    await this.#reviewRemoved(nodeId);
    return '';
  }

  async preview(nodeId: string, archive: PlannedArchive): Promise<SentChanges | string> {
    const node = this.#store.view((view) => view.nodes.get(nodeId));
    if (node?.status.state === NodeStatusState.DOWN) return 'the node is down';
    const { error, changes } = await this.#order(nodeId, { archive });
    return error || (changes ?? SentChanges.create());
  }

  readonly askForFile: NonNullable<VolumeInventory['askForFile']> = async (nodeId, order) => {
    const { error, file } = await this.#order(nodeId, order);
    return error || file;
  };

  /**
   * A host or engine that has just failed is not yet marked as down, so the node is asked.
   * @throws RpcError unless a node on this host can take the tasks that an adoption stops elsewhere
   */
  async requireAdopter(nodeId: string, data: string): Promise<void> {
    const machine = this.#store.view((view) => nodesOfMachine(view, nodeId));
    const node = machine.find(isAlive) ?? machine[0];
    if (node === undefined) return;
    const { hostname } = placeOf(node);
    let cause = isAlive(node) ? '' : 'the node is down';
    const outage = engineOutageOf(node.description);
    if (cause === '' && outage !== undefined) cause = outageMessage(outage);
    if (cause === '' && isAsked(node))
      cause = (await this.#order(node.id, { paths: ['/'], needsEngine: true })).error;
    if (cause === '') return;
    throw failedPrecondition(
      `cannot adopt ${data} on node ${hostname}: ${cause}. Run the command again when it is back`,
    );
  }

  async #examine(paths: readonly string[]): Promise<PathFindings> {
    const findings = new Map(paths.map((path) => [path, new Map<string, PathState>()]));
    const nodes = this.#store.view((view) => [...view.nodes.all()].filter(isAsked));
    let isLate = false;
    const answers = (paths.length === 0 ? [] : nodes).map(async ({ id }) => {
      const answer = await this.#examineOn(id, paths);
      // An overloaded node may be late in every round.
      if (isLate) this.paths.addLate(id, answer);
      else for (const [path, state] of answer) findings.get(path)?.set(id, state);
    });
    const timeout = Promise.withResolvers<void>();
    const cancel = ioTimeout(EXAMINE_TIMEOUT_MS, () => timeout.resolve());
    await Promise.race([Promise.all(answers), timeout.promise]);
    cancel();
    isLate = true;
    return findings;
  }

  async #examineOn(
    nodeId: string,
    paths: readonly string[],
  ): Promise<ReadonlyMap<string, PathState>> {
    const { pathStates = [] } = await this.#order(nodeId, { paths });
    const answer = new Map<string, PathState>();
    for (const [at, path] of paths.entries()) {
      const state = PATH_STATES.find((each) => each === pathStates[at]);
      if (state !== undefined) answer.set(path, state);
    }
    return answer;
  }

  async #order(nodeId: string, order: Partial<VolumeOrder>): Promise<Outcome> {
    const stream = this.#feed.get(nodeId);
    if (stream === undefined) return { error: 'the node is not connected' };
    const id = this.#env.newId();
    const { promise, resolve } = Promise.withResolvers<Outcome>();
    const timer = setTimeout(
      () => resolve({ error: 'the node did not respond' }),
      ORDER_TIMEOUT_MS,
    );
    this.#pending.set(id, { nodeId, complete: resolve });
    stream.unsent.push(VolumeOrder.create({ ...order, id }));
    this.#feed.wake(nodeId);
    const outcome = await promise;
    clearTimeout(timer);
    this.#pending.delete(id);
    return outcome;
  }

  /** The node's next report comes a moment later, and a new service must not find the volume meanwhile. */
  #forget(nodeId: string, name: string): void {
    const report = this.#reports.get(nodeId);
    if (report === undefined) return;
    const volumes = new Map(report.volumes);
    volumes.delete(name);
    this.#reports.set(nodeId, { ...report, volumes });
  }

  async #reviewRemoved(nodeId: string): Promise<void> {
    const report = this.#reports.get(nodeId);
    if (report === undefined || this.#store.head((view) => removedData.all(view)).length === 0)
      return;
    await this.#store.update((tx) =>
      reviewRemovedData(tx, nodeId, report.volumes, this.#env.newId),
    );
  }

  async #believe(nodeId: string): Promise<void> {
    const volumes = this.#reports.get(nodeId)?.volumes.values() ?? [];
    const marked = [...volumes].filter(({ recordId }) => recordId !== '');
    if (marked.length === 0) return;
    await this.#store.update((tx) => believeMarkers(tx, nodeId, marked, this.#env.nowMs()));
  }

  /** A host may join again, and report its markers, before its former node is removed. */
  #onChanges(changes: readonly Change[]): void {
    let isAnyGone = false;
    for (const change of changes) {
      if (change.kind === 'node' && change.object.status.state === NodeStatusState.DOWN)
        this.#giveUp(change.object.id);
      if (change.kind !== 'node' || (change.action !== 'remove' && !isGone(change.object)))
        continue;
      this.#reports.delete(change.object.id);
      this.containers.delete(change.object.id);
      isAnyGone = true;
    }
    // A listener of the store must not write to it.
    if (isAnyGone) setImmediate(() => void this.#believeAll());
  }

  /** The stream of a host without power stays open for a long time. */
  #giveUp(nodeId: string): void {
    for (const order of this.#pending.values())
      if (order.nodeId === nodeId) order.complete({ error: 'the node is down' });
  }

  async #believeAll(): Promise<void> {
    try {
      await Promise.all([...this.#reports.keys()].map((nodeId) => this.#believe(nodeId)));
    } catch (error) {
      this.#log.warn({ error }, 'cannot update volume records from the markers of nodes');
    }
  }
}
