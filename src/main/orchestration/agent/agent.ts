/**
 * A node's agent. It keeps a session with a manager, runs its assigned tasks and reports their
 * statuses. Tasks keep running while no manager is reachable.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { abortable } from '../../../shared/kit/abortable.ts';
import type { Env } from '../../../shared/kit/env.ts';
import type { StopReason } from '../../../shared/model/nodes/node-status.ts';
import type { SessionMessage } from '../../../shared/wire/gen/dispatcher.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import {
  NodeDescription,
  type NodeTLSInfo,
  Peer,
  type PluginDescription,
} from '../../../shared/wire/gen/types.ts';
import type { Log } from '../../log.ts';
import type { StatusUpdate, TaskThreads } from './tasks.ts';
import { type Channel, isHostSilent } from '../../cluster/rpc/client.ts';
import { Assignments, type Controllers } from './assignments.ts';
import type { Dependencies } from './dependencies.ts';
import { Backoff } from './core/backoff.ts';
import { REMOTES, type Remotes } from './core/remotes.ts';
import { LogPublisher } from './log-publisher.ts';
import { Reporter } from './reporter.ts';
import {
  type Farewell,
  InitiationTimeout,
  Session,
  SESSION,
  type SessionParts,
} from './session.ts';
import type { TaskStorage } from './task-database.ts';

/** How often the node checks whether its description has changed. */
const DESCRIBE_PERIOD_MS = 20_000;

/** Timeout and retry delay for announcing a leave or stop; there may be no session just then. */
const DEPART = { timeoutMs: 2000, pauseMs: 50 } as const;

/** What the agent needs of the controller threads. */
export type AgentControllers = Controllers & Pick<TaskThreads, 'logs' | 'describe'>;

export type AgentOptions = {
  readonly env: Env;
  readonly log: Log;
  readonly database: TaskStorage;
  readonly dependencies: Dependencies;
  readonly controllers: AgentControllers;
  readonly remotes: Remotes;
  /** The `host:port` given for joining, if any. */
  readonly joinAddress: string | undefined;
  /** Overrides the executor's host name, unless it is empty. */
  readonly hostname: string;
  /** Added to the plugins that the executor lists. */
  readonly plugins?: () => readonly PluginDescription[];
  readonly tlsInfo: () => NodeTLSInfo;
  /** Connects to a manager; on a manager's own node, to itself. */
  readonly connect: (peer: Peer | undefined) => Channel;
  /** Notified of each session that opens, and of each that ends or cannot be opened. */
  readonly sessions?: {
    opened(address: string): void;
    failed(address: string, error: Error): void;
  };
  /** Whether the node needs its session too urgently to wait for its turn to reconnect. */
  readonly isUrgent?: () => boolean;
  /** Called when the set of managers changes. */
  readonly onRemotes: (peers: readonly Peer[]) => Promise<void>;
  readonly before?: SessionParts['before'];
  /** Other streams to run alongside each session. */
  readonly beside?: SessionParts['beside'];
  /** Called with this node's stored object. */
  readonly onNode: (node: Node) => Promise<void>;
  readonly onRootCa: (pem: Uint8Array) => Promise<void>;
  /** Called on this process's first registration. */
  readonly onReady: () => void;
};

const same = (a: Uint8Array, b: Uint8Array): boolean => Buffer.compare(a, b) === 0;

export class Agent {
  readonly #options: AgentOptions;
  readonly #assignments: Assignments;
  readonly #reporter: Reporter;
  readonly #logs: LogPublisher;
  readonly #backoff = new Backoff();
  readonly #stop = new AbortController();
  #session: Session | undefined;
  /** Managers tried since the last registration, by address. */
  readonly #tried = new Set<string>();
  /** Attempts since the last registration. */
  #attempts = 0;
  #isReady = false;
  #sessionId = '';
  #description: Uint8Array = new Uint8Array();
  /** The call that announces a leave or stop, while it is in flight. */
  #farewell: Promise<boolean> | undefined;
  #leaving: { readonly ids: Set<string>; readonly done: () => void } | undefined;

  constructor(options: AgentOptions) {
    this.#options = options;
    const { database, dependencies, controllers, log } = options;
    this.#reporter = new Reporter((error) => this.#session?.close(asError(error)));
    this.#assignments = new Assignments(database, dependencies, controllers, (id) =>
      this.#reporter.forget(id),
    );
    this.#logs = new LogPublisher(controllers, log);
  }

  /** The time over which the cluster's nodes spread their reconnections; 0 if this node does not wait. */
  get reconnectWindowMs(): number {
    return this.#backoff.windowMs;
  }

  /** Stores new task statuses, then reports them to the manager. */
  async statuses(updates: readonly StatusUpdate[]): Promise<void> {
    await this.#options.database.setStatuses(updates);
    for (const { taskId, status } of updates) this.#reporter.report(taskId, status);
  }

  /** Called when these tasks have been removed from this host. */
  removed(ids: readonly string[]): void {
    const leaving = this.#leaving;
    if (leaving === undefined) return;
    for (const id of ids) leaving.ids.delete(id);
    if (leaving.ids.size === 0) leaving.done();
  }

  /** Opens one session after another until `stop`. */
  async run(): Promise<void> {
    const { env, log, remotes, joinAddress, isUrgent } = this.#options;
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const fromMs = performance.now();
      try {
        await this.#runSession();
      } catch (error) {
        if (signal.aborted) break;
        log.debug({ error: asError(error).message }, 'session ended');
      }
      if (isUrgent?.() === true) this.#backoff.windowMs = 0;
      const addresses = new Set(remotes.peers().map(({ addr }) => addr));
      if (joinAddress !== undefined) addresses.add(joinAddress);
      const delayMs = this.#backoff.next(env.randBelow, addresses.size, performance.now() - fromMs);
      await sleep(delayMs, undefined, { signal }).catch(() => undefined);
    }
  }

  /** Ends the session and stops; tasks keep running. */
  stop(): void {
    const reason = new Error('the agent is stopping');
    this.#stop.abort(reason);
    this.#session?.close(reason);
  }

  /**
   * Leaves the cluster: stops and removes all tasks, then notifies a manager and stops the agent.
   * Waits at most `timeoutMs` for the tasks.
   */
  async leave(timeoutMs: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const ids = new Set(this.#options.database.ids());
    this.#leaving = { ids, done: resolve };
    if (ids.size === 0) resolve();
    await this.#assignments.leave();
    const timer = setTimeout(resolve, timeoutMs);
    await promise;
    clearTimeout(timer);
    if (ids.size === 0) await this.#sendFarewell('depart');
  }

  /** Takes the place of `run` on a node that was removed. Tasks are stopped but not removed, so their data stays. */
  retire(): Promise<void> {
    this.stop();
    return this.#assignments.shutDown();
  }

  /** Tells a manager why the node stops; once that is done the agent stops. Tasks keep running. */
  announceStop(reason: StopReason): Promise<void> {
    return this.#sendFarewell(reason);
  }

  /** If this fails, the managers notice the missing heartbeats. */
  async #sendFarewell(reason: Farewell): Promise<void> {
    const deadline = AbortSignal.timeout(DEPART.timeoutMs);
    const { signal } = this.#stop;
    while (!signal.aborted && !deadline.aborted) {
      this.#farewell = this.#session?.sendFarewell(reason, DEPART.timeoutMs);
      if ((await this.#farewell) === true) this.stop();
      else await sleep(DEPART.pauseMs, undefined, { signal }).catch(() => undefined);
    }
  }

  /** Reopens the session after the connection to the managers has changed. */
  reconnect(): void {
    this.#reopen('the connection to the managers has changed');
  }

  /** The cause concerns only this node, so it need not wait for its turn. */
  #reopen(cause: string): void {
    this.#backoff.windowMs = 0;
    this.#session?.close(new Error(cause));
  }

  /** Checks the description for changes, for example after a certificate renewal. */
  refresh(): void {
    this.#redescribe().catch((error: unknown) =>
      this.#options.log.warn({ error }, "cannot collect this node's description"),
    );
  }

  async #describe(): Promise<NodeDescription> {
    const { controllers, hostname, plugins, tlsInfo } = this.#options;
    const described = await controllers.describe();
    const { engine } = described;
    return {
      ...described,
      engine: engine && { ...engine, plugins: [...engine.plugins, ...(plugins?.() ?? [])] },
      hostname: hostname === '' ? described.hostname : hostname,
      tlsInfo: tlsInfo(),
    };
  }

  async #redescribe(): Promise<void> {
    const description = await this.#describe();
    const bytes = NodeDescription.encode(description);
    if (same(bytes, this.#description)) return;
    this.#reopen("this node's description has changed");
  }

  async #runSession(): Promise<void> {
    const { remotes, connect } = this.#options;
    const peer = this.#nextManager();
    // The executor may be slow, and stopping the agent must not wait for it.
    const description = await abortable(this.#describe(), this.#stop.signal);
    this.#description = NodeDescription.encode(description);
    const { first, later } = SESSION.connectMs;
    const connectMs = (this.#attempts += 1) < remotes.size ? first : later;
    const channel = connect(peer).withTimeouts({ silence: SESSION.silence, connectMs });
    const session = new Session(channel, this.#sessionId, {
      assignments: this.#assignments,
      logs: this.#logs,
      before: this.#options.before,
      beside: this.#options.beside,
      onMessage: (message) => this.#onMessage(message),
      onManagers: (managers) => this.#onManagers(managers),
      onReconnectWindow: (windowMs) => (this.#backoff.windowMs = channel.isLocal ? 0 : windowMs),
      onRegistered: (id, dispatcher) => {
        this.#options.sessions?.opened(channel.address);
        this.#registered(id);
        this.#reporter.open(async (updates) => {
          const request = { sessionId: id, updates };
          await dispatcher.UpdateTaskStatus(request, { timeoutMs: SESSION.heartbeatTimeoutMs });
        });
      },
    });
    this.#session = session;
    const watch = setInterval(() => this.refresh(), DESCRIBE_PERIOD_MS);
    try {
      await session.run(description);
    } catch (error) {
      if (!this.#stop.signal.aborted)
        this.#options.sessions?.failed(channel.address, asError(error));
      // These attempts have waited already, and backing off would relieve no manager.
      const awaitsOwnManager = channel.isLocal && error instanceof InitiationTimeout;
      if (awaitsOwnManager || isHostSilent(error)) this.#backoff.skip();
      throw error;
    } finally {
      // A manager may end the session before it responds to the farewell.
      if ((await this.#farewell) === true) this.stop();
      clearInterval(watch);
      this.#session = undefined;
      this.#reporter.close();
      channel.close();
      if (peer !== undefined) {
        remotes.observeIfKnown(peer.addr, REMOTES.failure);
        this.#tried.add(peer.addr);
      }
    }
  }

  /** Picks a manager not yet tried in this round, since only one of several may be up. */
  #nextManager(): Peer | undefined {
    const { remotes, env, joinAddress } = this.#options;
    const unit = (): number => env.randBelow(1_000_000) / 1_000_000;
    const next = remotes.select(unit, undefined, this.#tried);
    if (next !== undefined) return next;
    if (joinAddress !== undefined && !this.#tried.has(joinAddress)) {
      return Peer.create({ addr: joinAddress });
    }
    this.#tried.clear();
    return remotes.select(unit);
  }

  /** Called when a session opens: reports all task statuses again. */
  #registered(sessionId: string): void {
    const { database, onReady } = this.#options;
    this.#sessionId = sessionId;
    this.#backoff.reset();
    this.#attempts = 0;
    this.#tried.clear();
    for (const id of database.ids()) {
      const status = database.status(id);
      if (status !== undefined) this.#reporter.report(id, status);
    }
    if (!this.#isReady) onReady();
    this.#isReady = true;
  }

  /** Only adds managers, because one without a leader may know less than this node. */
  async #onManagers(managers: readonly Peer[]): Promise<void> {
    const { remotes, onRemotes } = this.#options;
    const known = new Set(remotes.peers().map(({ addr }) => addr));
    const others = managers.filter(({ addr }) => addr !== '' && !known.has(addr));
    for (const peer of others) remotes.observe(peer, REMOTES.success);
    if (others.length > 0) await onRemotes(remotes.peers());
  }

  async #onMessage(message: SessionMessage): Promise<void> {
    const { remotes, onRemotes, onNode, onRootCa } = this.#options;
    const addresses = new Set<string>();
    const before = remotes.peers();
    for (const { peer, weight } of message.managers) {
      if (peer === undefined) continue;
      addresses.add(peer.addr);
      remotes.observe(peer, weight);
    }
    if (addresses.size > 0) remotes.keep(addresses);
    const after = remotes.peers();
    if (!samePeers(before, after)) await onRemotes(after);
    if (message.rootCa.length > 0) await onRootCa(message.rootCa);
    if (message.node !== undefined) await onNode(message.node);
  }
}

const asError = (error: unknown): Error =>
  error instanceof Error ? error : new Error(String(error));

const samePeers = (a: readonly Peer[], b: readonly Peer[]): boolean =>
  a.length === b.length && a.every((p, i) => p.addr === b[i]?.addr && p.nodeId === b[i]?.nodeId);
