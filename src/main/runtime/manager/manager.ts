/**
 * A manager: the replicated store on its raft log, its listeners, and the components of `components.ts`.
 */
import type { X509Certificate } from 'node:crypto';
import { hostPort } from '../../../shared/kit/host-port.ts';
import type { EncodedAccess } from '../../../shared/model/tasks/task-access.ts';
import type { Env } from '../../../shared/kit/env.ts';
import type { SharedStoreIndex } from '../../../shared/lanes/store-index.ts';
import { RaftMember } from '../../../shared/wire/gen/raft.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import type { SecurityContext } from '../../cluster/ca/security-context.ts';
import { isManagersLast } from '../../cluster/ca/returning.ts';
import { isOnRecord } from '../../cluster/ca/rotation.ts';
import { History, type HistoryFiles } from '../../status/events/history/history.ts';
import type { Log } from '../../log.ts';
import { FeatureGate } from '../../cluster/operations/feature-gate.ts';
import { leaveRefusal } from '../../cluster/operations/leave-refusal.ts';
import type { GroupFeatures } from '../../cluster/operations/group-features.ts';
import { Operations } from '../../cluster/operations/operations.ts';
import type { Policy } from '../../cluster/rpc/authorise.ts';
import { Components } from '../../base/kit/components.ts';
import { REAL_TURNS } from '../../base/kit/turns.ts';
import { LeaderClock } from '../../orchestration/leader/clock.ts';
import { bootstrapLog } from '../../cluster/raft/bootstrap-log.ts';
import { type Joining, RaftGroup } from '../../cluster/raft/group.ts';
import type { LmdbLog } from '../../cluster/raft/log/lmdb-log.ts';
import { newRaftId } from '../../cluster/raft/raft-id.ts';
import { ReadsEnded } from '../../cluster/raft/reads.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { Health } from '../../cluster/rpc/health.ts';
import {
  listenSocket,
  listenTcp,
  type Listener,
  type SocketListener,
  type SocketOptions,
} from '../../cluster/rpc/listener.ts';
import type { LocalCall } from '../../cluster/rpc/local-calls.ts';
import { type Leader, LeaderRelay } from '../../cluster/rpc/relay.ts';
import type { LeaderNeeds } from '../../cluster/rpc/relay-routes.ts';
import { implement, type Implementation } from '../../cluster/rpc/service.ts';
import { stopping } from '../../../shared/rpc/unavailable.ts';
import { refusal } from '../../cluster/store/refusals.ts';
import { ReplicatedStore } from '../../cluster/store/store.ts';
import { TermStore } from '../../cluster/store/term-store.ts';
import type { TokenGate } from '../tokens/gate.ts';
import type { TokenSockets } from '../tokens/sockets.ts';
import { heldBy, heldText } from '../../workloads/volumes/held.ts';
import { type LeaderThreads, ManagerComponents } from './components.ts';
import { CLUSTER_DEFAULTS } from '../../../shared/model/cluster-defaults.ts';
import { type FirstManager, bootstrapEntry } from './bootstrap.ts';
import { Leadership } from './leadership.ts';
import { Managers } from './managers.ts';
import { AddressChanges } from './address-changes.ts';
import type { GetListenerResponse } from '../../../shared/wire/gen/console.ts';
import { needsDefaultEncryption } from '../../orchestration/control/networks.ts';

export type ManagerOptions = {
  readonly security: SecurityContext;
  /** The root with its key when this manager founds the cluster now. */
  readonly founds: Omit<FirstManager, 'identity'> | undefined;
  /** Which managers let this one in, when the log belongs to no member yet. */
  readonly joins?: Omit<Joining, 'nodeId' | 'clusterId'> | undefined;
  /** Opened; it belongs to the manager from now on. */
  readonly raftLog: LmdbLog;
  readonly historyFiles: HistoryFiles;
  readonly imagesDirectory: string;
  /** If this file exists, the manager installs the SSH keys of tokens on its host. */
  readonly sshAddressFile?: string | undefined;
  /** Replaces the key of this manager's log; resolves when the old one is gone. */
  readonly rotateDataKey: () => Promise<void>;
  readonly listen: { readonly host: string; readonly port: number };
  /** `host:port` at which others reach this manager; port 0 takes the listener's. */
  readonly advertise: { readonly host: string; readonly port: number };
  readonly controlSocket: string;
  /** Absent if the manager has no HTTP listener. */
  readonly httpListener?: (() => GetListenerResponse) | undefined;
  /** The tasks that should run on this node and do not, with the causes. */
  readonly stoppedTasks?: (() => readonly string[]) | undefined;
  /** Exec, copy and port forwarding for this node's own tasks. */
  readonly ownAccess?: (() => EncodedAccess | undefined) | undefined;
  /** The volumes on this node whose leases have ended. */
  readonly fencedVolumes?: (() => readonly string[]) | undefined;
  /** The message about an address that this host no longer has. */
  readonly lostAddress?: (() => string | undefined) | undefined;
  readonly tickMs: number;
  /** In ticks; those of the raft core when not given. */
  readonly raft?: { readonly heartbeatTicks: number; readonly electionTicks: number };
  /** Where plugins are looked for; where Docker Engines look when not given. */
  readonly pluginDirectories?: readonly string[] | undefined;
  readonly env: Env;
  readonly log: Log;
  /** Somebody on this machine wants the node to leave the cluster, and may. */
  readonly onLeave: () => void;
  /** Lifts a volume's fence on this node. @throws RpcError if that is refused */
  readonly unfence?: ((name: string) => Promise<void>) | undefined;
  /** The group goes on without this manager: it is to be stopped. May be told more than once. */
  readonly onRemoved: () => void;
  /** The manager cannot continue, and must be stopped. */
  readonly onFatal: (error: unknown) => void;
};

/** What calls under way get to end when this manager stops; streams are ended before. */
const STOP_GRACE_MS = 2000;

/** What another manager gets to take over when this one stops. */
const HANDOVER_MS = 1000;

/** Ticks that a call waits for a leader, but never less than this. */
const TIMEOUTS = { ticks: 10, msMin: 10_000 } as const;

export class Manager {
  readonly store: ReplicatedStore;
  readonly #options: ManagerOptions;
  /** That of what is written here, and decided by what was. Certificates go by the machine's own time. */
  readonly #env: Env;
  readonly #group: RaftGroup;
  readonly #managers: Managers;
  readonly #features: GroupFeatures;
  readonly #gate = new FeatureGate({
    serviceSpec: (id) => Promise.resolve(this.store.view((view) => view.services.get(id)?.spec)),
    clusterSpec: (id) => Promise.resolve(this.store.view((view) => view.clusters.get(id)?.spec)),
    nodeSpec: (id) => Promise.resolve(this.store.view((view) => view.nodes.get(id)?.spec)),
    needsEncryption: (spec) => this.store.view((view) => needsDefaultEncryption(view, spec)),
    managers: () => this.#features.all(),
  });
  readonly #relay: LeaderRelay;
  readonly #health = new Health(['Raft', 'ControlAPI', 'Skein']);
  readonly #components: ManagerComponents;
  readonly #history: History;
  readonly #leadership: Leadership;
  /** The components that run on every manager, once the log is replayed. */
  readonly #running: Components;
  #listeners: Listener[] = [];
  #socket: SocketListener | undefined;
  /** Cleared before anything that could make it stale. */
  #sharedIndex: SharedStoreIndex | undefined;
  /** Loaded at the first call with a token. */
  #tokenGate: Promise<TokenGate> | undefined;
  readonly #stopping = new AbortController();
  #advertised = '';
  /** Present once the log is replayed. */
  #addressChanges: AddressChanges | undefined;
  #unwatch: (() => void) | undefined;
  #started: Promise<void> | undefined;
  #stopped: Promise<void> | undefined;
  /** Why it cannot go on. */
  #failure: unknown;

  private constructor(options: ManagerOptions) {
    this.#options = options;
    this.#running = new Components(options.log);
    const { log, security } = options;
    const clock = new LeaderClock(options.env.nowMs);
    const env = (this.#env = { ...options.env, nowMs: clock.nowMs, wallMs: options.env.nowMs });
    this.#relay = new LeaderRelay({
      leader: (needs) => this.#leader(needs),
      credentials: () => security.credentials,
      policy: this.#policy(),
      readIndex: (signal) => this.#readIndex(signal),
      leadership: () => this.#termCheck(),
      checkOf: this.#gate.relayCheckOf,
      waitLimitMs: Math.max(TIMEOUTS.msMin, TIMEOUTS.ticks * options.tickMs),
    });
    this.#managers = new Managers({
      group: () => this.#group,
      store: () => this.store,
      nodeId: security.identity.nodeId,
      address: () => this.#advertised,
    });
    this.#features = this.#managers.features();
    this.#group = this.#newGroup(options);
    this.store = new ReplicatedStore({
      env,
      log: this.#group.driver,
      defer: REAL_TURNS.soon,
      turn: REAL_TURNS.turn,
    });
    const served = new TermStore(this.store);
    this.#history = this.#newHistory();
    this.#components = new ManagerComponents({
      ...options,
      store: this.store,
      served,
      clock,
      clusterEnv: env,
      managers: this.#managers,
      gate: this.#gate,
      listeners: () => this.#listeners,
      leadingTerm: () => this.#group.driver.leadingTerm,
      confirmTerm: (signal) => this.#termCheck()(signal),
      confirmRead: (signal) => this.#relay.confirmRead(signal),
      call: (call) => this.call(call),
      readIndex: (signal) => this.#readIndex(signal),
      isRemoved: (nodeId) => this.#isRemoved(nodeId),
      history: this.#history,
      hasLostAccess: this.#hasLostAccess,
    });
    this.#leadership = new Leadership({
      store: this.store,
      served,
      components: (term) => this.#components.whileLeading(term),
      nodeId: security.identity.nodeId,
      log,
      onChange: () => this.#relay.leaderChanged(),
      onFatal: (error) => this.#onFatal(error),
    });
  }

  #newHistory(): History {
    const { historyFiles, security, founds, log } = this.#options;
    const { nodeId } = security.identity;
    return new History({
      files: historyFiles,
      store: this.store,
      nodeId,
      isNewCluster: founds !== undefined,
      nowMs: this.#env.nowMs,
      hasLostAccess: this.#hasLostAccess,
      others: () => this.#group.known().filter((member) => member.nodeId !== nodeId),
      connect: (address) => this.#group.connect(address),
      nameOf: (id) => this.#managers.nameOf(id),
      log,
    });
  }

  #newGroup(options: ManagerOptions): RaftGroup {
    const { env, log, security, raftLog } = options;
    return new RaftGroup({
      log: raftLog,
      machine: {
        committed: (index, bytes) => {
          this.#history.beforeEntry();
          this.#sharedIndex?.clear();
          this.store.committed(index, bytes);
        },
        abort: () => this.store.abort(),
        snapshot: () => this.store.snapshot(),
        restore: (index, chunks) => this.store.restore(index, chunks),
      },
      randBelow: env.randBelow,
      logger: log,
      tickMs: options.tickMs,
      settings: { preVote: true, ...options.raft },
      credentials: () => security.credentials,
      records: { ignoresDates: this.#ignoresDates },
      address: () => this.#advertised,
      snapshotEvery: () => this.#snapshotEvery(),
      onLeadership: (leads) => {
        this.#sharedIndex?.clear();
        this.#leadership.change(leads);
      },
      onLeader: () => {
        this.#managers.leaderChanged();
        this.#relay.leaderChanged();
        this.#components.alerts.wake();
      },
      onMembers: () => this.#onMembers(),
      mayJoin: (nodeId) => this.#managers.isWanted(nodeId),
      allowsEngines: () => this.#managers.allowsEngines(),
      nameOf: (nodeId) => this.#managers.nameOf(nodeId),
      onRemoved: options.onRemoved,
      onFatal: (error) => this.#onFatal(error),
    });
  }

  /** Founds the cluster in the log, if it is to. `start` must follow. */
  static async open(options: ManagerOptions): Promise<Manager> {
    const { raftLog, founds, joins, security, env, advertise } = options;
    if (founds !== undefined) {
      const { nodeId } = security.identity;
      const addr = hostPort(advertise.host, advertise.port);
      const member = RaftMember.create({ raftId: newRaftId(), nodeId, addr });
      const entry = await bootstrapEntry({ ...founds, identity: security.identity }, env);
      await bootstrapLog(raftLog, member, [entry]);
    }
    if (raftLog.member() === undefined && joins === undefined) {
      throw new Error('the raft log has no member record');
    }
    return new Manager(options);
  }

  /** `host:port` at which this manager is reached. */
  get address(): string {
    return this.#advertised;
  }

  /** Present once this manager leads. */
  get threads(): LeaderThreads | undefined {
    return this.#components.threads;
  }

  /** A call from another thread of this process, with the rights of its API token or of the control socket. */
  call(call: LocalCall, bearer?: string): Promise<void> {
    if (bearer === undefined) return this.#socket?.call(call) ?? Promise.reject(stopping());
    this.#tokenGate ??= this.#loadTokenGate();
    return this.#tokenGate.then((gate) => gate.call(bearer, call));
  }

  async #loadTokenGate(): Promise<TokenGate> {
    const tokens = await import('../tokens/gate.ts');
    return new tokens.TokenGate({
      store: this.store,
      nowMs: this.#options.env.nowMs,
      confirmRead: (signal) => this.#relay.confirmRead(signal),
      next: (call) => this.call(call),
    });
  }

  #tokenSockets(self: SocketOptions['self']): Implementation {
    const { controlSocket, security, log } = this.#options;
    let sockets: Promise<TokenSockets> | undefined;
    const load = async (): Promise<TokenSockets> =>
      new (await import('../tokens/sockets.ts')).TokenSockets({
        gate: await (this.#tokenGate ??= this.#loadTokenGate()),
        store: this.store,
        credentials: () => security.credentials,
        stopping: this.#stopping.signal,
        controlSocket,
        log,
        self,
      });
    return implement('TokenSockets', {
      Open: async (request, _, sink) => (await (sockets ??= load())).open(request, sink),
    });
  }

  /** The store's index, once the store includes every write that was acknowledged before this call. */
  async storeIndex(signal: AbortSignal, shared: SharedStoreIndex): Promise<number> {
    await this.#relay.confirmRead(signal);
    const index = this.store.appliedIndex;
    if (this.#stopped !== undefined) return index;
    this.#sharedIndex = shared;
    shared.publish(index, this.#group.driver.leading && this.#group.isAlone);
    return index;
  }

  /**
   * Listens, joins the group if it is to, and takes part in raft. A manager that is the whole group
   * then leads: resolves when it does, and rejects with what `onFatal` hears if it never will. Rejects
   * when the manager is stopped meanwhile.
   */
  start(): Promise<void> {
    return (this.#started ??= this.#start());
  }

  async #start(): Promise<void> {
    const { raftLog, joins, security } = this.#options;
    this.#health.set('Skein', true);
    await this.#history.open();
    await this.#listen();
    if (raftLog.member() === undefined && joins !== undefined) {
      this.#health.set('Raft', true); // the leader dials back before it answers
      const { nodeId, organization: clusterId } = security.identity;
      await this.#group.join({ ...joins, nodeId, clusterId });
    }
    await this.#group.start();
    this.#addressChanges = new AddressChanges({
      nodeId: security.identity.nodeId,
      logged: () => this.#group.driver.members(),
      known: () => this.#group.known(),
      nodes: () => this.store.view((view) => [...view.nodes.all()]),
      appliedIndex: () => this.store.appliedIndex,
      hasSession: (nodeId) => this.#components.dispatcher.hasSession(nodeId),
      nowMs: this.#env.nowMs,
      log: this.#options.log,
    });
    for (const component of this.#components.always) await this.#running.start(component);
    this.#health.set('Raft', true);
    if (this.#group.isAlone) await this.#leadership.first;
    this.#health.set('ControlAPI', true);
  }

  /**
   * Leaves leadership to another manager; resolves when this one does not lead.
   * @throws Error when nobody could take over in time; the signal's reason
   */
  handOver(signal: AbortSignal): Promise<void> {
    return this.#group.handOver(signal);
  }

  /** Resolves when this manager can stop without leaving workers behind that know no other. */
  async dispensable(): Promise<void> {
    if (this.#failure === undefined && this.#stopped === undefined)
      await this.#addressChanges?.observed();
  }

  /** Stops leading, leaves that to another manager if there is one, then stops listening, then writing. */
  stop(): Promise<void> {
    return (this.#stopped ??= this.#stop());
  }

  async #stop(): Promise<void> {
    this.#sharedIndex?.clear();
    await this.#leadership.stop();
    await this.#leaveToOthers();
    this.#group.giveUp();
    await this.#started?.catch(() => undefined);
    this.#relay.drain(stopping(this.#failure));
    this.#stopping.abort();
    this.#unwatch?.();
    await using parts = new AsyncDisposableStack(); // from the bottom up
    parts.use(this.#options.raftLog);
    parts.defer(() => this.#history.close());
    parts.defer(() => this.#leadership.settled());
    parts.defer(() => this.#group.stop());
    parts.defer(() => this.#relay.close());
    for (const listener of this.#listeners) parts.defer(() => listener.stop(STOP_GRACE_MS));
    // Nodes can link as soon as the listeners are up, before any component has started.
    parts.defer(() => this.#components.links.stop());
    parts.use(this.#running);
  }

  /** So that nobody has to find out by himself, while this manager lets its calls end, that it leads no more. */
  async #leaveToOthers(): Promise<void> {
    if (this.#failure !== undefined || !this.#group.driver.leading || this.#group.isAlone) return;
    try {
      await this.handOver(AbortSignal.timeout(HANDOVER_MS));
    } catch (error) {
      this.#options.log.info({ error }, 'cannot transfer leadership; stopping as the leader');
    }
  }

  #onMembers(): void {
    this.#sharedIndex?.clear();
    this.#addressChanges?.membersChanged();
    this.#components.dispatcher.managersChanged();
  }

  async #listen(): Promise<void> {
    const { security, log, listen, advertise, controlSocket } = this.#options;
    const { requests } = this.#history;
    const services = [this.#health.service, ...this.#components.services].map((each) =>
      requests.watch(each),
    );
    const operations = this.#operations();
    const { credentials } = security;
    const common = { credentials, services, log, onLink: this.#components.links.accept };
    const tcp = await listenTcp({
      ...common,
      ...listen,
      services: [...services, operations.forNodes, ...this.#group.services],
      policy: this.#policy(),
      route: requests.route(this.#relay.route('tcp')),
    });
    this.#advertised = hostPort(advertise.host, advertise.port === 0 ? tcp.port : advertise.port);
    this.#listeners = [tcp];
    const self = (): ReturnType<SocketOptions['self']> => ({
      ...security.identity,
      remoteAddress: this.#advertised,
    });
    this.#socket = await listenSocket({
      ...common,
      services: [...services, operations.forOperator, this.#tokenSockets(self)],
      path: controlSocket,
      self,
      route: requests.route(this.#relay.route('socket')),
    });
    this.#listeners.push(this.#socket);
    this.#unwatch = security.watch((identity) => {
      for (const listener of this.#listeners) listener.useCredentials(identity.credentials);
      this.#group.reconnect();
    });
  }

  #operations(): Operations {
    const { nodeId, organization: clusterId } = this.#options.security.identity;
    const hostname = (id: string): string =>
      this.store.view((view) => view.nodes.get(id)?.description?.hostname ?? '');
    return new Operations({
      report: () => ({ clusterId, nodeId, ...this.#group.report() }),
      managers: () => this.#group.known(),
      hostname,
      connect: (address) => this.#group.connect(address),
      features: this.#features,
      observed: (caller) => this.#group.observed(caller),
      rotateDataKey: this.#options.rotateDataKey,
      takeSnapshot: () => this.#group.takeSnapshot(),
      askToLead: () => this.#group.driver.transferLeadership(this.#group.report().raftId),
      nowMs: this.#options.env.nowMs,
      leave: (force) => this.#leave(force),
      unfence: this.#options.unfence,
    });
  }

  async #leave(force: boolean): Promise<void> {
    if (!force) {
      const text = leaveRefusal(await this.#managers.leaveStanding());
      const { nodeId } = this.#options.security.identity;
      const held = this.store.view((view) => heldBy(view, nodeId));
      const volumes = held.length === 0 ? '' : `. Also, ${heldText(held)}`;
      throw new RpcError(Code.FAILED_PRECONDITION, `${text}${volumes}`);
    }
    this.#options.onLeave();
  }

  readonly #ignoresDates = (leaf: X509Certificate): boolean =>
    this.store.view((view) => isManagersLast(leaf, view.nodes));

  #policy(): Policy {
    const { organization } = this.#options.security.identity;
    return {
      organization,
      isRemoved: (nodeId) => this.#isRemoved(nodeId),
      isWorker: (nodeId) => this.#isWorker(nodeId),
      isOnRecord: (leaf) => this.store.view((view) => isOnRecord(leaf, view.nodes)),
      ignoresDates: this.#ignoresDates,
    };
  }

  /** Where calls for the leader go. It is this manager only once what they need is up. */
  #leader(needs: LeaderNeeds): Leader | undefined {
    const { nodeId } = this.#options.security.identity;
    const { driver } = this.#group;
    const isUp = needs === 'store' ? driver.leading : this.#leadership.isUp;
    // Most calls come to the leader, and each asks: no list of members is made for them.
    if (isUp && driver.isLeader) return { nodeId, address: this.#advertised, self: true };
    const member = this.#group.leader();
    if (member === undefined || member.nodeId === nodeId) return undefined;
    return { nodeId: member.nodeId, address: member.addr, self: false };
  }

  /** Of the term in which it was called. */
  #termCheck(): (signal: AbortSignal) => Promise<void> {
    const { driver } = this.#group;
    const term = driver.leadingTerm;
    return async (signal) => {
      await this.store.settled();
      await this.#readIndex(signal);
      if (term === undefined || driver.leadingTerm !== term) throw refusal('LEADERSHIP_LOST');
    };
  }

  async #readIndex(signal: AbortSignal): Promise<void> {
    try {
      await this.#group.driver.readIndex(signal);
    } catch (error) {
      throw error instanceof ReadsEnded ? stopping(this.#failure) : error;
    }
  }

  /** Whether a node that was admitted as a manager has been demoted or removed since. */
  readonly #hasLostAccess = (nodeId: string): boolean =>
    this.#isRemoved(nodeId) || this.#isWorker(nodeId);

  #isWorker(nodeId: string): boolean {
    return this.store.view((view) => view.nodes.get(nodeId)?.role === NodeRole.WORKER);
  }

  #isRemoved(nodeId: string): boolean {
    const { organization } = this.#options.security.identity;
    return this.store.view((view) => {
      const removed = view.clusters.get(organization)?.blacklistedCertificates ?? {};
      return Object.hasOwn(removed, nodeId);
    });
  }

  #snapshotEvery(): { readonly interval: number; readonly keep: number } {
    const raft = this.store.view((view) => [...view.clusters.all()].at(0)?.spec.raft);
    return {
      interval: raft?.snapshotInterval ?? CLUSTER_DEFAULTS.snapshotInterval,
      keep: raft?.logEntriesForSlowFollowers ?? CLUSTER_DEFAULTS.entriesForSlowFollowers,
    };
  }

  #onFatal(error: unknown): void {
    this.#failure ??= error;
    this.#leadership.fail(error);
    this.#options.onFatal(error);
  }
}
