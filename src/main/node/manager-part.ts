/**
 * Runs a node's manager: starts it when the certificate has the manager role, stops it when the role changes or the
 * raft group removes it, and then wipes its files (NODE10).
 *
 * Events only set a flag, and a single loop acts on it. The agent's tasks are not affected.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs } from '../../shared/kit/backoff.ts';
import type { Env } from '../../shared/kit/env.ts';
import type { NodeSpecAvailability } from '../../shared/wire/gen/specs.ts';
import { Peer } from '../../shared/wire/gen/types.ts';
import { REMOTES, type Remotes } from '../agent/core/remotes.ts';
import type { SecurityContext } from '../ca/security-context.ts';
import { WakeFlag } from '../kit/wake-flag.ts';
import type { Log } from '../log.ts';
import type { Manager, ManagerOptions } from '../manager/manager.ts';
import { Role } from '../rpc/authorise.ts';
import type { ConsoleSettings } from './http/console-listener.ts';
import type { DockerApiSettings } from './http/docker-api.ts';
import type { ManagerFiles, OpenLog } from './manager-files.ts';
import { listenAsWorker } from './worker-socket.ts';
import type { GetListenerResponse } from '../../shared/wire/gen/console.ts';

export type HostPort = { readonly host: string; readonly port: number };

export type ManagerSettings = {
  readonly listen: HostPort;
  readonly advertise: HostPort;
  readonly controlSocket: string;
  /** Undefined: the node does not serve Docker's API. */
  readonly dockerApi?: DockerApiSettings | undefined;
  /** Undefined: the manager has no HTTP listener. */
  readonly console?: ConsoleSettings | undefined;
  readonly tickMs: number;
  /** In ticks. Default: the raft core's values. */
  readonly raft?: { readonly heartbeatTicks: number; readonly electionTicks: number };
  /** Default: Docker Engine's plugin directories. */
  readonly pluginDirectories?: readonly string[] | undefined;
  /** Used only when bootstrapping a cluster. */
  readonly addressPools?: readonly string[];
};

/** How long a removed manager waits to learn that it is a worker, before and after it asks for a new certificate. */
const ROLE_CHANGE_MS = 16_000;
/** The backoff after a failed start. */
const RESTART = { firstMs: 2000, maxMs: 60_000 } as const;

export type ManagerPartOptions = {
  readonly security: SecurityContext;
  readonly files: ManagerFiles;
  readonly remotes: Remotes;
  /** The manager to join at when none is known: `host:port`. */
  readonly joinAddress: string | undefined;
  readonly settings: ManagerSettings;
  /** Absent if the manager has no HTTP listener. */
  readonly httpListener?: (() => GetListenerResponse) | undefined;
  /** The tasks that should run on this node and do not, with the causes. */
  readonly stoppedTasks?: (() => readonly string[]) | undefined;
  /** Used only when bootstrapping a cluster. */
  readonly availability: NodeSpecAvailability;
  readonly env: Env;
  readonly log: Log;
  /** Requests a new certificate, to learn the node's current role. */
  readonly renew: () => void;
  /** Called when the manager has started or stopped. */
  readonly onChange: () => void;
  /** Called for an authorized local request to leave the cluster. */
  readonly onLeave: () => void;
  /** The volumes whose only copy is on this node. */
  readonly heldVolumes?: () => Promise<readonly string[]>;
  readonly onFatal: (error: unknown) => void;
};

/** A started manager. `stop` also stops the components that use its log. */
type Running = { readonly manager: Manager; readonly stop: () => Promise<void> };

export class ManagerPart {
  readonly #options: ManagerPartOptions;
  readonly #stopping = new AbortController();
  readonly #flag = new WakeFlag();
  #starting: Manager | undefined;
  #running: Running | undefined;
  /** The control socket while no manager has it. */
  #socket: AsyncDisposable | undefined;
  #removed = false;
  /** Aborted when the desired role is manager again after the raft group has removed the node. */
  #wantedAgain = new AbortController();
  #failures = 0;
  #supervising: Promise<void> | undefined;

  constructor(options: ManagerPartOptions) {
    this.#options = options;
  }

  /** The manager, while it runs. */
  get manager(): Manager | undefined {
    return this.#running?.manager;
  }

  get #role(): Role {
    return this.#options.security.identity.role;
  }

  /** Starts the manager on an open log. If that fails, it cleans up and rejects. */
  async start(opened: OpenLog): Promise<void> {
    const { security, files, remotes, settings, availability, env, log } = this.#options;
    const { log: raftLog, joins, bootstrapped } = opened;
    this.#removed = false;
    if (raftLog.repaired > 0) {
      log.warn({ records: raftLog.repaired }, "repaired corrupt data in the raft log's journal");
    }
    const rotation = files.rotation(raftLog, log);
    const historyFiles = await files.history();
    // A worker never loads a manager's code, which is most of the main thread's.
    const { Manager } = await import('../manager/manager.ts');
    const manager = await Manager.open({
      ...settings,
      stoppedTasks: this.#options.stoppedTasks,
      httpListener: this.#options.httpListener,
      security,
      raftLog,
      historyFiles,
      imagesDirectory: files.imagesDirectory,
      founds: bootstrapped && {
        root: bootstrapped,
        availability,
        addressPools: settings.addressPools ?? [],
      },
      joins: joins ? await this.#joining() : undefined,
      rotateDataKey: () => rotation.rotate(),
      env,
      log,
      onRemoved: () => this.#onRemoved(),
      onLeave: this.#options.onLeave,
      onFatal: this.#options.onFatal,
    });
    this.#starting = manager;
    // The promotion may be reverted while this manager waits to be admitted.
    const unwatch = security.watch(({ role }) => role === Role.WORKER && void manager.stop());
    try {
      const raftId = raftLog.member()?.raftId;
      if (raftId !== undefined) await files.markBootstrapped(raftId);
      if (this.#role === Role.WORKER) throw new Error('this node is no longer a manager');
      this.#stopping.signal.throwIfAborted();
      await this.#closeSocket();
      await manager.start();
    } catch (error) {
      await manager.stop();
      throw error;
    } finally {
      unwatch();
      this.#starting = undefined;
    }
    const lock = files.lock(manager.store, rotation, log);
    lock.start();
    this.#running = {
      manager,
      stop: async () => {
        const unlocked = lock.stop();
        await rotation.stop();
        await unlocked;
        await manager.stop();
      },
    };
    void rotation.resume();
    remotes.observe(Peer.create({ nodeId: this.#nodeId, addr: manager.address }), REMOTES.success);
    this.#options.onChange();
  }

  /** From now on, starts and stops the manager as the node's role changes. */
  supervise(): void {
    const unwatch = this.#options.security.watch(() => this.#flag.set());
    this.#supervising ??= this.#supervise().finally(unwatch);
    this.#flag.set();
  }

  /** Receives the node's desired role from the cluster. */
  receive(desired: Role): void {
    if (this.#removed && desired === Role.MANAGER) this.#wantedAgain.abort();
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new Error('this node is stopping'));
    await this.#starting?.stop();
    await this.#supervising;
    await this.#running?.manager.dispensable();
    await this.#running?.stop();
    await this.#closeSocket();
  }

  /** A failure is not fatal: a worker needs the socket only for requests to leave. */
  async #openSocket(): Promise<void> {
    const { settings, security, log, onLeave, heldVolumes } = this.#options;
    const path = settings.controlSocket;
    try {
      this.#socket ??= await listenAsWorker({ path, security, log, onLeave, heldVolumes });
    } catch (error) {
      log.info({ error, path }, 'cannot open the control socket of this worker');
    }
  }

  async #closeSocket(): Promise<void> {
    const socket = this.#socket;
    this.#socket = undefined;
    await socket?.[Symbol.asyncDispose]();
  }

  get #nodeId(): string {
    return this.#options.security.identity.nodeId;
  }

  async #joining(): Promise<ManagerOptions['joins']> {
    const { remotes, env, joinAddress, files } = this.#options;
    const held = await files.raftIdsHeld();
    const others = (): readonly string[] =>
      remotes.peers().flatMap(({ nodeId, addr }) => (nodeId === this.#nodeId ? [] : [addr]));
    return {
      addresses: () => {
        const known = new Set(others());
        if (joinAddress !== undefined) known.add(joinAddress);
        return [...known];
      },
      address: () => {
        const known = remotes.select(() => env.randBelow(1_000_000) / 1_000_000, this.#nodeId);
        const address = known?.addr ?? joinAddress;
        if (address === undefined) throw new Error('no remote hosts provided');
        return address;
      },
      failed: (address) => remotes.observeIfKnown(address, REMOTES.failure),
      hasHeld: (raftId) => held.has(raftId),
      joined: (raftId) => files.markBootstrapped(raftId),
    };
  }

  #onRemoved(): void {
    if (this.#removed) return;
    this.#removed = true;
    this.#wantedAgain = new AbortController();
    this.#options.log.warn({}, 'this manager was removed from the raft group');
    this.#flag.set();
  }

  /** Never rejects. */
  async #supervise(): Promise<void> {
    const { log, onFatal } = this.#options;
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      try {
        await this.#flag.next(signal);
        await this.#act();
      } catch (error) {
        if (signal.aborted) return;
        log.error({ error }, "cannot stop this node's manager cleanly");
        onFatal(error);
        return;
      }
    }
  }

  async #act(): Promise<void> {
    const isManager = this.#role === Role.MANAGER;
    if (this.#running === undefined) {
      if (isManager) await this.#tryStart();
      else await this.#options.files.settle(this.#role);
      if (this.#running === undefined) await this.#openSocket();
    } else if (this.#removed || !isManager) await this.#end(this.#running);
  }

  /** Starts the manager, or schedules a retry. */
  async #tryStart(): Promise<void> {
    const { files, log } = this.#options;
    try {
      await files.settle(this.#role);
      const opened = await files.open();
      if (opened === undefined) throw new Error('the raft log has no member record');
      await this.start(opened);
      this.#failures = 0;
      log.info({ node: this.#nodeId }, 'this node is now a manager');
      // The role may have changed during the start.
      this.#flag.set();
    } catch (error) {
      if (this.#stopping.signal.aborted) return;
      if (this.#role === Role.WORKER) {
        this.#flag.set();
        return;
      }
      log.error({ error }, 'cannot start as a manager after promotion; retrying');
      this.#markLater(backoffMs(RESTART, this.#failures++));
    }
  }

  /** Stops the manager after a demotion or its removal from the raft group. */
  async #end(running: Running): Promise<void> {
    const { remotes, files, onChange, log } = this.#options;
    const removed = this.#removed;
    this.#running = undefined;
    remotes.forget(this.#nodeId);
    onChange();
    await running.stop();
    await files.wipe(this.#role);
    if (this.#role === Role.MANAGER && removed) await this.#untilWorker();
    if (this.#role === Role.WORKER) log.info({ node: this.#nodeId }, 'this node is now a worker');
    this.#flag.set();
  }

  /**
   * A manager that the raft group has removed is probably being demoted, and a restart would only rejoin the group.
   * Waits for the worker role, until the cluster promotes the node again or the wait times out.
   */
  async #untilWorker(): Promise<void> {
    const { renew, log } = this.#options;
    for (let attempt = 1; attempt <= 2; attempt += 1) {
      renew();
      await this.#roleIs(Role.WORKER, ROLE_CHANGE_MS);
      if (this.#role === Role.WORKER || this.#stopping.signal.aborted) return;
      if (this.#wantedAgain.signal.aborted) return;
    }
    log.warn(
      {},
      'this node was removed from the raft group but not demoted; rejoining as a manager',
    );
  }

  /** Resolves when the node has this role, at the latest after `timeoutMs`. */
  async #roleIs(wanted: Role, timeoutMs: number): Promise<void> {
    const { security } = this.#options;
    const over = new AbortController();
    const unwatch = security.watch(({ role }) => role === wanted && over.abort());
    const signal = AbortSignal.any([over.signal, this.#wantedAgain.signal, this.#stopping.signal]);
    if (this.#role !== wanted) {
      await sleep(timeoutMs, undefined, { signal }).catch(() => undefined);
    }
    unwatch();
  }

  #markLater(afterMs: number): void {
    const { signal } = this.#stopping;
    const marked = sleep(afterMs, undefined, { signal }).then(() => this.#flag.set());
    marked.catch(() => undefined); // the node is stopping
  }
}
