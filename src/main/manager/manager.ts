/**
 * A manager: the replicated store on its log, the services that stand on it, and what the leader runs.
 *
 * While this manager leads, the leader's parts run; they start in the order of `#leaderStages` and stop
 * in the reverse, one change of leadership after the other.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { randomBytes, type X509Certificate } from 'node:crypto';
import type { Env } from '../../shared/kit/env.ts';
import { RaftMember } from '../../shared/wire/gen/raft.ts';
import type { WeightedPeer } from '../../shared/wire/gen/types.ts';
import { authoritiesFor } from '../ca/external.ts';
import type { SecurityContext } from '../ca/security-context.ts';
import { CertificateAuthority } from '../ca/service.ts';
import { attachments } from '../attachments/attachments.ts';
import { isManagersLast } from '../ca/returning.ts';
import { isOnRecord } from '../ca/rotation.ts';
import { newJoinToken } from '../ca/tokens.ts';
import { controlHandlers } from '../control/control.ts';
import { Dispatcher } from '../dispatcher/dispatcher.ts';
import { GossipSeed } from '../gossip/seed.ts';
import type { Log } from '../log.ts';
import { FeatureGate } from '../operations/feature-gate.ts';
import { leaveRefusal } from '../operations/leave-refusal.ts';
import type { GroupFeatures } from '../operations/group-features.ts';
import { Operations } from '../operations/operations.ts';
import { PLUGIN_DIRECTORIES } from '../plugins/find-plugin.ts';
import { type SecretDrivers, secretDrivers } from '../plugins/secret-drivers.ts';
import type { Policy } from '../rpc/authorise.ts';
import { REAL_TURNS } from '../kit/turns.ts';
import { LeaderClock } from '../leader/clock.ts';
import { type ManagerControllers, managerControllers } from '../leader/leader.ts';
import { LeaderLoop } from '../leader/loop.ts';
import { LogBroker } from '../logbroker/broker.ts';
import { foundLog } from '../raft/found-log.ts';
import { type Joining, RaftGroup } from '../raft/group.ts';
import type { LmdbLog } from '../raft/log/lmdb-log.ts';
import { newRaftId } from '../raft/raft-id.ts';
import { ReadsEnded } from '../raft/reads.ts';
import { Routes } from '../routes/routes.ts';
import { Code, RpcError } from '../../shared/rpc/errors.ts';
import { Health } from '../rpc/health.ts';
import { listenSocket, listenTcp, type Listener } from '../rpc/listener.ts';
import { type Leader, LeaderRelay } from '../rpc/relay.ts';
import type { LeaderNeeds } from '../rpc/relay-routes.ts';
import { implement, type Implementation } from '../rpc/service.ts';
import { stopping } from '../../shared/rpc/unavailable.ts';
import { refusal } from '../store/refusals.ts';
import { ReplicatedStore } from '../store/store.ts';
import { TermStore } from '../store/term-store.ts';
import { heldBy, heldText } from '../volumes/held.ts';
import { NodeVolumes } from '../volumes/node-volumes.ts';
import { volumesService } from '../volumes/service.ts';
import { CLUSTER_DEFAULTS, type Founder, foundingEntry } from './founding.ts';
import { Managers } from './managers.ts';
import { Moves } from './moves.ts';
import { startAll, type Stage } from './stages.ts';

export type ManagerOptions = {
  readonly security: SecurityContext;
  /** The root with its key when this manager founds the cluster now. */
  readonly founds: Omit<Founder, 'identity'> | undefined;
  /** Which managers let this one in, when the log belongs to no member yet. */
  readonly joins?: Omit<Joining, 'nodeId' | 'clusterId'> | undefined;
  /** Opened; it belongs to the manager from now on. */
  readonly raftLog: LmdbLog;
  /** Replaces the key of this manager's log; resolves when the old one is gone. */
  readonly rotateDataKey: () => Promise<void>;
  readonly listen: { readonly host: string; readonly port: number };
  /** `host:port` at which others reach this manager; port 0 takes the listener's. */
  readonly advertise: { readonly host: string; readonly port: number };
  readonly controlSocket: string;
  readonly tickMs: number;
  /** In ticks; those of the raft core when not given. */
  readonly raft?: { readonly heartbeatTicks: number; readonly electionTicks: number };
  /** Where plugins are looked for; where Docker Engines look when not given. */
  readonly pluginDirectories?: readonly string[] | undefined;
  readonly env: Env;
  readonly log: Log;
  /** Somebody on this machine wants the node to leave the cluster, and may. */
  readonly onLeave: () => void;
  /** The group goes on without this manager: it is to be stopped. May be told more than once. */
  readonly onRemoved: () => void;
  /** Nothing can be promised any more: the process must end. */
  readonly onFatal: (error: unknown) => void;
};

/** The leader's controllers with threads: for counters, and for tests that kill them. */
export type LeaderThreads = Pick<ManagerControllers, 'allocation' | 'placement'>;

/** What calls under way get to end when this manager stops; streams are ended before. */
const STOP_GRACE_MS = 2000;

/** What another manager gets to take over when this one stops. */
const HANDOVER_MS = 1000;

/** Ticks that a call waits for a leader, but never less than this. */
const PATIENCE = { ticks: 10, msMin: 10_000 } as const;

export class Manager {
  readonly store: ReplicatedStore;
  readonly #options: ManagerOptions;
  readonly #clock: LeaderClock;
  /** That of what is written here, and decided by what was. Certificates go by the machine's own time. */
  readonly #env: Env;
  readonly #group: RaftGroup;
  readonly #managers: Managers;
  readonly #features: GroupFeatures;
  readonly #gate = new FeatureGate({
    serviceSpec: (id) => Promise.resolve(this.store.view((view) => view.services.get(id)?.spec)),
    clusterSpec: (id) => Promise.resolve(this.store.view((view) => view.clusters.get(id)?.spec)),
    nodeSpec: (id) => Promise.resolve(this.store.view((view) => view.nodes.get(id)?.spec)),
    managers: () => this.#features.all(),
  });
  readonly #relay: LeaderRelay;
  readonly #health = new Health(['Raft', 'ControlAPI', 'Skein']);
  readonly #dispatcher: Dispatcher;
  readonly #secretDrivers: SecretDrivers;
  readonly #broker: LogBroker;
  readonly #authority: CertificateAuthority;
  readonly #authorities = authoritiesFor(() => this.#options.security.credentials);
  readonly #gossip: GossipSeed;
  readonly #routes: Routes;
  readonly #nodeVolumes: NodeVolumes;
  #listeners: Listener[] = [];
  #advertised = '';
  /** Present once the log is replayed. */
  #moves: Moves | undefined;
  #unwatch: (() => void) | undefined;
  #started: Promise<void> | undefined;
  #stopped: Promise<void> | undefined;
  /** Why it cannot go on. */
  #failure: unknown;
  /** What those parts see that serve whenever this manager leads. */
  readonly #served: TermStore;
  /** What the parts of this term see, from the moment in which leadership was gained until it is lost. */
  #term: TermStore | undefined;
  /** All that a leader runs, once it is up; of a term that is over until it has been stopped. */
  #leading: { readonly term: TermStore; readonly parts: AsyncDisposable } | undefined;
  #threads: LeaderThreads | undefined;
  /** Changes of leadership, one after the other. */
  #transition: Promise<void> = Promise.resolve();
  readonly #firstLead = Promise.withResolvers<void>();

  private constructor(options: ManagerOptions) {
    this.#options = options;
    const { log, security } = options;
    const clock = (this.#clock = new LeaderClock(options.env.nowMs));
    const env = (this.#env = { ...options.env, nowMs: clock.nowMs });
    // Whoever has to know hears it by `onFatal` too.
    this.#firstLead.promise.catch(() => undefined);
    this.#relay = new LeaderRelay({
      leader: (needs) => this.#leader(needs),
      credentials: () => security.credentials,
      policy: this.#policy(),
      readIndex: (signal) => this.#readIndex(signal),
      leadership: () => this.#leadership(),
      checkOf: this.#gate.relayCheckOf,
      patienceMs: Math.max(PATIENCE.msMin, PATIENCE.ticks * options.tickMs),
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
    const { nodeId, organization } = security.identity;
    const managers = (): readonly WeightedPeer[] => this.#managers.peers();
    const store = (this.#served = new TermStore(this.store));
    this.#secretDrivers = secretDrivers(options.pluginDirectories ?? PLUGIN_DIRECTORIES);
    this.#dispatcher = new Dispatcher({
      store,
      env,
      log,
      nodeId,
      managers,
      secretDrivers: this.#secretDrivers,
      callsWait: () => this.#listeners.some(({ callsInLine }) => callsInLine > 0),
    });
    this.#broker = new LogBroker(store, env);
    this.#routes = new Routes(store);
    this.#nodeVolumes = new NodeVolumes(store, env, log);
    this.#authority = new CertificateAuthority({
      store,
      clusterId: organization,
      env: options.env,
      log,
    });
    const { host } = options.listen;
    this.#gossip = new GossipSeed({ store: this.store, host, randBelow: env.randBelow, log });
  }

  #newGroup(options: ManagerOptions): RaftGroup {
    const { env, log, security, raftLog } = options;
    return new RaftGroup({
      log: raftLog,
      machine: {
        committed: (index, bytes) => this.store.committed(index, bytes),
        abort: () => this.store.abort(),
        snapshot: () => this.store.snapshot(),
        restore: (index, chunks) => this.store.restore(index, chunks),
      },
      randBelow: env.randBelow,
      logger: log,
      tickMs: options.tickMs,
      settings: { preVote: true, ...options.raft },
      credentials: () => security.credentials,
      records: { mayBeExpired: this.#mayBeExpired },
      address: () => this.#advertised,
      snapshotEvery: () => this.#snapshotEvery(),
      onLeadership: (leads) => this.#onLeadership(leads),
      onLeader: () => this.#relay.leaderChanged(),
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
      const entry = await foundingEntry({ ...founds, identity: security.identity }, env);
      await foundLog(raftLog, member, [entry]);
    }
    if (raftLog.member() === undefined && joins === undefined) {
      throw new Error('the raft log belongs to no manager');
    }
    return new Manager(options);
  }

  /** `host:port` at which this manager is reached. */
  get address(): string {
    return this.#advertised;
  }

  /** Present once this manager leads. */
  get threads(): LeaderThreads | undefined {
    return this.#threads;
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
    await this.#listen();
    if (raftLog.member() === undefined && joins !== undefined) {
      this.#health.set('Raft', true); // the leader dials back before it answers
      const { nodeId, organization: clusterId } = security.identity;
      await this.#group.join({ ...joins, nodeId, clusterId });
    }
    await this.#group.start();
    this.#moves = new Moves({
      nodeId: security.identity.nodeId,
      logged: () => this.#group.driver.members(),
      known: () => this.#group.known(),
      nodes: () => this.store.view((view) => [...view.nodes.all()]),
      appliedIndex: () => this.store.appliedIndex,
      hasSession: (nodeId) => this.#dispatcher.hasSession(nodeId),
      nowMs: this.#env.nowMs,
      log: this.#options.log,
    });
    this.#gossip.start();
    this.#health.set('Raft', true);
    if (this.#group.isAlone) await this.#firstLead.promise;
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
    if (this.#failure === undefined && this.#stopped === undefined) await this.#moves?.heard();
  }

  /** Stops leading, leaves that to another manager if there is one, then stops listening, then writing. */
  stop(): Promise<void> {
    return (this.#stopped ??= this.#stop());
  }

  async #stop(): Promise<void> {
    this.#firstLead.reject(new Error('this manager stops'));
    await (this.#transition = this.#transition
      .then(() => this.#unlead())
      .catch((error: unknown) => {
        // Of a log that takes no writes, say: all that follows is to be closed the more.
        this.#options.log.warn({ error }, 'this manager could not end its lead in order');
      }));
    await this.#leaveToOthers();
    this.#group.giveUp();
    await this.#started?.catch(() => undefined);
    this.#relay.drain(stopping(this.#failure));
    this.#gossip.stop();
    this.#unwatch?.();
    await using parts = new AsyncDisposableStack(); // from the bottom up
    parts.use(this.#options.raftLog);
    parts.defer(() => this.#transition);
    parts.defer(() => this.#group.stop());
    parts.defer(() => this.#relay.close());
    for (const listener of this.#listeners) parts.defer(() => listener.stop(STOP_GRACE_MS));
  }

  /** So that nobody has to find out by himself, while this manager lets its calls end, that it leads no more. */
  async #leaveToOthers(): Promise<void> {
    if (!this.#group.driver.leading || this.#group.isAlone) return;
    try {
      await this.handOver(AbortSignal.timeout(HANDOVER_MS));
    } catch (error) {
      this.#options.log.info({ error }, 'this manager stops while it leads');
    }
  }

  #onMembers(): void {
    this.#moves?.membersChanged();
    this.#dispatcher.managersChanged();
  }

  async #listen(): Promise<void> {
    const { security, log, listen, advertise, controlSocket } = this.#options;
    const services = this.#services();
    const operations = this.#operations();
    const { credentials } = security;
    const common = { credentials, services, log };
    const tcp = await listenTcp({
      ...common,
      ...listen,
      services: [...services, operations.forNodes, ...this.#group.services],
      policy: this.#policy(),
      route: this.#relay.route('tcp'),
    });
    this.#advertised = hostPort(advertise.host, advertise.port === 0 ? tcp.port : advertise.port);
    this.#listeners = [tcp];
    const self = (): ReturnType<Parameters<typeof listenSocket>[0]['self']> => ({
      ...security.identity,
      remoteAddress: this.#advertised,
    });
    this.#listeners.push(
      await listenSocket({
        ...common,
        services: [...services, operations.forOperator],
        path: controlSocket,
        self,
        route: this.#relay.route('socket'),
      }),
    );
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
      heard: (caller) => this.#group.heard(caller),
      rotateDataKey: this.#options.rotateDataKey,
      takeSnapshot: () => this.#group.takeSnapshot(),
      askToLead: () => this.#group.driver.transferLeadership(this.#group.report().raftId),
      nowMs: this.#options.env.nowMs,
      leave: (force) => this.#leave(force),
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

  #services(): readonly Implementation[] {
    const env = this.#env;
    return [
      this.#health.service,
      ...this.#authority.services,
      ...this.#dispatcher.implementations,
      ...this.#broker.implementations,
      this.#routes.implementation,
      this.#nodeVolumes.implementation,
      volumesService({
        store: this.store,
        env,
        nodes: this.#nodeVolumes,
        requireSupport: () => this.#gate.require([{ feature: 'volumes', of: 'managers' }]),
      }),
      attachments({ store: this.store, env }),
      implement(
        'Control',
        this.#gate.guard(
          controlHandlers({
            store: this.store,
            env,
            members: this.#managers.members(),
            keys: { newJoinToken, newUnlockKey: () => randomBytes(32) },
            authorities: this.#authorities,
            secretDriverProblem: this.#secretDrivers.problem,
            nextTurn: () => nextTurn(),
          }),
        ),
      ),
    ];
  }

  readonly #mayBeExpired = (leaf: X509Certificate): boolean =>
    this.store.view((view) => isManagersLast(leaf, view.nodes));

  #policy(): Policy {
    const { organization } = this.#options.security.identity;
    return {
      organization,
      isRemoved: (nodeId) => this.#isRemoved(nodeId),
      isOnRecord: (leaf) => this.store.view((view) => isOnRecord(leaf, view.nodes)),
      mayBeExpired: this.#mayBeExpired,
    };
  }

  /** Where calls for the leader go. It is this manager only once what they need is up. */
  #leader(needs: LeaderNeeds): Leader | undefined {
    const { nodeId } = this.#options.security.identity;
    const { driver } = this.#group;
    const areUp = this.#leading?.term.signal.aborted === false;
    const isUp = needs === 'store' ? driver.leading : areUp;
    // Most calls come to the leader, and each asks: no list of members is made for them.
    if (isUp && driver.isLeader) return { nodeId, address: this.#advertised, self: true };
    const member = this.#group.leader();
    if (member === undefined || member.nodeId === nodeId) return undefined;
    return { nodeId: member.nodeId, address: member.addr, self: false };
  }

  /** Of the term in which it was called. */
  #leadership(): (signal: AbortSignal) => Promise<void> {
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

  /** What ran in a term that is over writes nothing any more from this moment on; ending it takes longer. */
  #onLeadership(leads: boolean): void {
    const term = leads ? new TermStore(this.store) : undefined;
    this.#endTerm();
    this.#term = term;
    this.#relay.leaderChanged(); // the store takes writes, or does no more
    this.#transition = this.#transition
      .then(() => (term === undefined ? this.#unlead() : this.#lead(term)))
      .catch((error: unknown) => this.#onFatal(error));
  }

  /** Whoever waits for the first lead waits no more. */
  #onFatal(error: unknown): void {
    this.#failure ??= error;
    this.#firstLead.reject(error);
    this.#options.onFatal(error);
  }

  #endTerm(): void {
    this.#term?.end();
    this.#term = undefined;
    this.#served.end();
  }

  async #lead(term: TermStore): Promise<void> {
    if (term.signal.aborted || this.#stopped !== undefined) return;
    this.#served.begin();
    try {
      this.#leading = { term, parts: await startAll(this.#leaderStages(term), term.signal) };
    } catch (error) {
      if (!term.signal.aborted) throw error;
      this.#options.log.info({ error }, 'leadership was lost while this manager began to lead');
      return;
    }
    this.#options.log.info({ node: this.#options.security.identity.nodeId }, 'this manager leads');
    this.#firstLead.resolve();
    this.#relay.leaderChanged();
  }

  async #unlead(): Promise<void> {
    const leading = this.#leading;
    this.#leading = undefined;
    this.#threads = undefined;
    this.#relay.leaderChanged();
    await leading?.parts[Symbol.asyncDispose]();
  }

  #leaderStages(store: TermStore): readonly Stage[] {
    const { log, security, env } = this.#options;
    const part = { store, env: this.#env, log };
    const loop = new LeaderLoop({ store, clock: this.#clock, turns: REAL_TURNS, log });
    const signer = {
      wallMs: env.nowMs,
      shown: () => security.credentials.certificatePem,
      authorities: this.#authorities,
    };
    const controllers = managerControllers(part, {
      group: this.#managers.roleGroup(),
      signer,
      inventory: this.#nodeVolumes,
      hearing: {
        nodeId: security.identity.nodeId,
        callersWait: () => this.#listeners.some(({ isBehind }) => isBehind),
        turns: REAL_TURNS,
      },
    });
    this.#threads = controllers;
    const dispatcher: Stage = {
      name: 'dispatcher',
      start: () => this.#dispatcher.start(controllers.nodes),
      stop: () => this.#dispatcher.stop(!store.signal.aborted),
    };
    return [
      stageOf('certificate authority', this.#authority),
      {
        name: 'controllers',
        // A new leader serves nobody until its threads run.
        start: () => {
          loop.start(controllers.all);
          return loop.open();
        },
        stop: () => loop.close(),
      },
      stageOf('log broker', this.#broker),
      stageOf('routes', this.#routes),
      stageOf('volumes', this.#nodeVolumes),
      dispatcher,
    ];
  }
}

const stageOf = (name: string, part: Omit<Stage, 'name'>): Stage => ({
  name,
  start: () => part.start(),
  stop: () => part.stop(),
});

/** `host:port`, an IPv6 host in brackets. */
export const hostPort = (host: string, port: number): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
