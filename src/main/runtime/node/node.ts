/**
 * A node: starts its parts in order, connects them, and stops them.
 *
 * membership.ts gives the node its identity, role.ts has its states and its change of role, manager-part.ts runs
 * its manager, and worker-part.ts runs its tasks.
 */
import { join } from 'node:path';
import type { MeshStop } from '../../../shared/lanes/mesh.ts';
import { hostOf } from '../../../shared/model/nodes/engines.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import type { StopReason } from '../../../shared/model/nodes/node-status.ts';
import { failedPrecondition } from '../../../shared/rpc/refusals.ts';
import {
  type ClaimDiskResponse,
  ClaimDiskResponseVerdict as Verdict,
} from '../../../shared/wire/gen/disks.ts';
import { Peer } from '../../../shared/wire/gen/types.ts';
import { Remotes } from '../../orchestration/agent/core/remotes.ts';
import type { TaskThreads } from '../../orchestration/agent/tasks.ts';
import { roleOf } from '../../cluster/ca/security-context.ts';
import { Components } from '../../base/kit/components.ts';
import type { Manager } from '../manager/manager.ts';
import type { MeshThread } from '../../network/mesh/thread.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { Channel, type ChannelTarget } from '../../cluster/rpc/client.ts';
import type { Telemetry } from '../../workloads/telemetry/thread.ts';
import { AddressWatch, listenAddress, usedAddresses } from './address-watch.ts';
import { StartAvailability } from './availability.ts';
import { removeContainerSockets } from './container-sockets/container-sockets.ts';
import { NodeSockets } from './container-sockets/node-sockets.ts';
import { ConsoleListener } from './http/console-listener.ts';
import { DockerApi } from './http/docker-api.ts';
import { HttpThread } from './http/http-thread.ts';
import { forgetCluster, stepDown } from './leaving.ts';
import { Membership } from './membership.ts';
import type { NodeOptions } from './options.ts';
import { OwnDisk } from './own-disk.ts';
import { readPeers } from './peers-file.ts';
import { deleteCaches, isRemovedAt, provesRemoval, recordRemoval, wasRemoved } from './removal.ts';
import { RoleMachine } from './role.ts';
import { lockStateDir, makeStateDir } from './state-lock.ts';
import { loadTaskKey } from './task-key.ts';
import { WorkerPart } from './worker-part.ts';

export type { NodeOptions };

/** How long a leaving node waits for its tasks to end. */
const LEAVE_TIMEOUT_MS = 30_000;
/** How often a refused node asks whether its disk has been accepted. */
const DISK_RETRY_MS = 2000;

export class Node {
  /** Undefined with `--listen-docker-api none`. */
  readonly dockerApi: DockerApi | undefined;
  /** Undefined with `--listen-console none`. */
  readonly console: ConsoleListener | undefined;
  readonly #http: HttpThread;
  readonly #options: NodeOptions;
  readonly #remotes: Remotes;
  readonly #stopping = new AbortController();
  readonly #ready = Promise.withResolvers<void>();
  readonly #components: Components;
  readonly #membership: Membership;
  readonly #role: RoleMachine;
  readonly #availability: StartAvailability;
  readonly #addresses: AddressWatch;
  #isRemoved = false;
  #isEnding = false;
  readonly #disk: OwnDisk;
  #diskVerdict: Verdict = Verdict.CURRENT;
  #diskRetry: NodeJS.Timeout | undefined;
  /** Resolves when the worker part has been replaced. */
  #replacing = Promise.resolve();
  #restartWorker: (() => Promise<void>) | undefined;
  #sockets: NodeSockets | undefined;
  #worker: WorkerPart | undefined;
  /** Released after everything has stopped. */
  #lock: AsyncDisposable | undefined;

  private constructor(options: NodeOptions, remotes: Remotes) {
    const { requestedAvailability: requested, executor, log } = options;
    this.#options = options;
    this.#remotes = remotes;
    this.#components = new Components(log);
    this.#disk = new OwnDisk({
      ...options,
      onVerdict: (response) => this.#onDiskVerdict(response),
    });
    const membership = (this.#membership = new Membership(options, this.#stopping.signal));
    this.#role = new RoleMachine({
      ...options,
      membership,
      components: this.#components,
      onState: () => {
        this.#http.nodeChanged();
        this.console?.roleChanged();
      },
      onCertificate: () => this.#worker?.agent?.refresh(),
      onManager: () => {
        this.#worker?.agent?.reconnect();
        this.#worker?.managersChanged();
        this.#sockets?.setManager(this.manager);
      },
    });
    const hasExecutor = executor !== undefined;
    this.#availability = new StartAvailability({ requested, hasExecutor, log });
    this.#addresses = new AddressWatch({
      addresses: () => usedAddresses(options, membership.security.identity.role),
      file: join(options.stateDir, 'worker', 'addresses'),
      optionsFile: options.optionsFile,
      onChange: () => this.#worker?.agent?.reconnect(),
      log,
    });
    const thread = (this.#http = new HttpThread({
      node: () => ({
        role: this.#role.state,
        nodeId: membership.identity?.nodeId ?? '',
        address: options.manager.advertise.host,
        managers: remotes.peers().map(({ nodeId, addr }) => ({ nodeId, addr })),
      }),
      manager: () => this.#role.localManager,
      engineSockets: () => this.dockerApi?.engineSockets ?? [],
      log,
    }));
    const { dockerApi: settings, console: listen } = options.manager;
    this.dockerApi =
      settings &&
      new DockerApi({
        settings,
        thread,
        taskEngine: () => this.#worker?.execution.engineSocket,
        log,
      });
    this.console =
      listen &&
      new ConsoleListener({
        settings: listen,
        thread,
        isManager: () => this.manager !== undefined,
        credentials: () => membership.security.credentials,
        log,
      });
  }

  /**
   * Resumes with the identity on disk. Without one, it joins the cluster at `join` or bootstraps a new one.
   * Resolves when the manager serves and the agent runs. The agent may not have registered yet.
   */
  static async start(options: NodeOptions): Promise<Node> {
    const { stateDir, log } = options;
    await makeStateDir(join(stateDir, 'worker'));
    const lock = await lockStateDir(stateDir, log);
    try {
      return await Node.#startLocked(options, lock);
    } catch (error) {
      await lock[Symbol.asyncDispose]();
      throw error;
    }
  }

  static async #startLocked(options: NodeOptions, lock: AsyncDisposable): Promise<Node> {
    const { stateDir } = options;
    const known = await readPeers(stateDir);
    const named = options.join?.address;
    // Also try the join address: the known managers may be gone, and the cluster restored there.
    const isNews = named !== undefined && known.every(({ addr }) => addr !== named);
    const peers = isNews ? [...known, Peer.create({ addr: named })] : known;
    const node = new Node(options, new Remotes(peers));
    try {
      await node.#start();
    } catch (error) {
      await node.stop();
      throw error;
    }
    node.#lock = lock;
    return node;
  }

  get nodeId(): string {
    return this.#membership.security.identity.nodeId;
  }

  /** Present while this node is a manager. */
  get manager(): Manager | undefined {
    return this.#role.manager;
  }

  /** Why this node has no manager, unless it is an ordinary worker. */
  get problem(): string | undefined {
    return this.#role.problem;
  }

  /** The controller threads: for counters, and for tests that kill them. */
  get controllers(): TaskThreads | undefined {
    return this.#worker?.execution.controllers;
  }

  get telemetry(): Telemetry | undefined {
    return this.#worker?.monitoring.telemetry;
  }

  /** For tests that kill the thread. */
  get mesh(): MeshThread | undefined {
    return this.#worker?.networking.mesh?.thread;
  }

  /** Resolves when the agent has registered for the first time. */
  get ready(): Promise<void> {
    return this.#ready.promise;
  }

  async #start(): Promise<void> {
    const membership = this.#membership;
    await this.#components.start(this.#http);
    if (this.dockerApi !== undefined) await this.#components.start(this.dockerApi);
    const found = await membership.establish((signal) => this.#role.untilUnlocked(signal));
    this.#isRemoved =
      membership.identity !== undefined && wasRemoved(this.#options.stateDir, this.nodeId);
    await this.#components.start(this.#disk);
    if (membership.identity !== undefined && this.#otherManager() === undefined)
      await this.#disk.assertNoOriginal((address) => membership.targetAt(address));
    await this.#startManager();
    await this.#disk.noteManagerAddress(this.manager?.address);
    await this.#components.start(this.#addresses);
    if (this.console !== undefined) await this.#components.start(this.console);
    if (this.manager !== undefined) await this.#availability.applyIfNew(this.manager, this.nodeId);
    const taskKey = await loadTaskKey(membership.keys);
    if (this.#isRemoved) await this.#role.retire();
    else await this.#role.startRenewal(taskKey, (attempt) => this.#approach(attempt));
    // The expired certificate's key was reused, so replace it soon.
    if (found === 'expired') this.#role.renew();
    const sockets = await this.#startSockets();
    this.#restartWorker = () => this.#startWorker(taskKey, false, sockets);
    await this.#startWorker(taskKey, found === 'none', sockets);
    this.#role.supervise();
    if (this.manager !== undefined) void this.#claimDisk();
  }

  async #startManager(): Promise<void> {
    const { env, log, manager: settings, availability, onFatal } = this.#options;
    const opened = this.#isRemoved ? undefined : await this.#membership.openLog();
    await this.#role.start(opened, {
      remotes: this.#remotes,
      joinAddress: this.#options.join?.address,
      settings,
      stoppedTasks: () => this.#worker?.reboot?.stoppedTasks() ?? [],
      fencedVolumes: () => this.#worker?.leases.expired ?? [],
      ownAccess: () => this.#worker?.execution.access,
      lostAddress: () => this.#addresses.problem,
      explain: (error) => this.#addresses.explain(error, listenAddress(this.#options)),
      httpListener: this.console?.describe,
      availability,
      env,
      log,
      onLeave: () => this.#options.onLeave?.(),
      unfence: (name) =>
        this.#worker?.leases.lift(name) ??
        Promise.reject(
          failedPrecondition(`cannot unfence volume ${name}: the node is still starting`),
        ),
      heldVolumes: async () =>
        this.#isRemoved ? [] : ((await this.#worker?.execution.held()) ?? []),
      onFatal,
    });
  }

  async #startSockets(): Promise<NodeSockets> {
    const { stateDir, manager: settings, log } = this.#options;
    const { nodeId, dockerApi } = this;
    const sockets = (this.#sockets = new NodeSockets({
      nodeId,
      stateDir,
      settings,
      dockerApi,
      log,
    }));
    sockets.isMeantToManage = this.#membership.security.identity.role === Role.MANAGER;
    await this.#components.start(sockets);
    sockets.setManager(this.manager);
    return sockets;
  }

  async #startWorker(taskKey: Uint8Array, isNewNode: boolean, sockets: NodeSockets): Promise<void> {
    const { security } = this.#membership;
    const worker = new WorkerPart({
      ...this.#options,
      security,
      remotes: this.#remotes,
      joinAddress: this.#options.join?.address,
      clusterHosts: [
        ...usedAddresses(this.#options, security.identity.role).map(({ host }) => host),
        ...this.#remotes.peers().map(({ addr }) => hostOf(addr)),
      ],
      taskKey,
      isNewNode,
      disk: this.#disk,
      isRemoved: this.#isRemoved || this.#diskVerdict !== Verdict.CURRENT,
      faults: () =>
        [
          { type: FACTS.managerStopped, name: this.problem ?? '' },
          { type: FACTS.addressLost, name: this.#addresses.problem ?? '' },
        ].filter(({ name }) => name !== ''),
      onNoSession: (error) => {
        void this.#checkRemoval(error);
        if (this.manager !== undefined) void this.#claimDisk();
      },
      connect: (peer) => new Channel(this.#target(peer)),
      ownManager: () => this.manager && this.#options.manager.controlSocket,
      onNode: (node) => {
        this.#availability.check(node);
        sockets.isMeantToManage = roleOf(node.spec.desiredRole) === Role.MANAGER;
        this.#role.receive(node);
      },
      onRootCa: (pem) => this.#onRootCa(pem),
      onReady: () => this.#ready.resolve(),
      onSocket: (mode) => sockets.offer(mode),
    });
    this.#worker = worker;
    await this.#components.start(worker);
  }

  /** How to reach a manager: this node's own by its socket, others by their address. */
  #target(peer: Peer | undefined): ChannelTarget {
    // The node can still reach the leader if its own manager has lost its address, or waits for a failed disk.
    const isImpaired =
      this.#addresses.problem !== undefined || this.#worker?.execution.hasDiskFailed === true;
    const isCutOff = isImpaired && peer !== undefined && peer.nodeId !== this.nodeId;
    if (this.manager !== undefined && !isCutOff) {
      return { to: 'socket', path: this.#options.manager.controlSocket };
    }
    if (peer === undefined) throw new Error('no remote hosts provided');
    return this.#membership.targetAt(peer.addr);
  }

  /** For a certificate, a manager tries itself first, then another manager if there is one. */
  #approach(attempt: number): ChannelTarget {
    const other = this.#otherManager();
    if (attempt === 1 || other === undefined) return this.#target(other);
    return this.#membership.targetAt(other.addr);
  }

  #otherManager(): Peer | undefined {
    const { env } = this.#options;
    return this.#remotes.select(() => env.randBelow(1_000_000) / 1_000_000, this.nodeId);
  }

  /** A manager that was removed while it was away does not have that in its own store, so it asks another. */
  async #checkRemoval(reason: unknown): Promise<void> {
    const other = this.manager && this.#otherManager();
    const isRemoved =
      provesRemoval(reason, this.nodeId) ||
      (other !== undefined &&
        (await isRemovedAt(this.#membership.targetAt(other.addr), this.nodeId)));
    if (!isRemoved || this.#isRemoved || this.#isEnding) return;
    const { stateDir, log } = this.#options;
    this.#isRemoved = true;
    const retired = this.#role.retire().catch(this.#options.onFatal);
    this.#replaceWorker(async () => {
      await retired;
      await recordRemoval(stateDir, this.nodeId, log);
    });
  }

  /** Shows the disk without a session. A manager asks another, because raft may have a copy in its place. Never rejects. */
  async #claimDisk(): Promise<void> {
    const other = this.#otherManager();
    if (this.#isRemoved) return;
    try {
      using channel = new Channel(
        other ? this.#membership.targetAt(other.addr) : this.#target(other),
      );
      await this.#disk.claim(channel.service('Disks'), this.#stopping.signal);
    } catch (error) {
      this.#options.log.debug({ error }, "this node's disk was not admitted");
      if (provesRemoval(error, this.nodeId)) await this.#checkRemoval(error);
    }
  }

  /** An older copy keeps its manager, because accepting it may need its vote (DSK6). */
  #onDiskVerdict({ verdict, reason }: ClaimDiskResponse): void {
    const { stateDir, log } = this.#options;
    if (verdict === this.#diskVerdict || this.#isEnding) return;
    const wasRefused = this.#diskVerdict !== Verdict.CURRENT;
    this.#diskVerdict = verdict;
    this.#role.suspendManager(verdict === Verdict.DUPLICATE ? reason : undefined);
    if (verdict === Verdict.CURRENT) {
      log.info({}, "the cluster has accepted this node's disk");
      clearInterval(this.#diskRetry);
      this.#replaceWorker();
    } else if (!wasRefused) {
      log.warn({ reason }, 'the cluster refuses this disk; see "skein problems" on a manager');
      this.#diskRetry = setInterval(() => void this.#claimDisk(), DISK_RETRY_MS);
      this.#replaceWorker(() => deleteCaches(stateDir));
    }
  }

  /** On a removed or refused node, the new worker part has no listeners and no secrets, and only stops the tasks. */
  #replaceWorker(meanwhile?: () => Promise<void>): void {
    const replace = async (): Promise<void> => {
      this.#worker?.reboot?.cancel();
      const mesh = this.#worker?.networking.mesh;
      if (mesh !== undefined) mesh.stopReason = 'leave';
      await this.#worker?.stop();
      await meanwhile?.();
      await this.#restartWorker?.();
    };
    this.#replacing = this.#replacing.then(replace).catch(this.#options.onFatal);
  }

  /** Waits for a replacement of the worker part, and prevents further ones during a stop. */
  #settleWorker(): Promise<void> {
    this.#isEnding = true;
    clearInterval(this.#diskRetry);
    return this.#replacing;
  }

  async #onRootCa(pem: Uint8Array): Promise<void> {
    const { env, log } = this.#options;
    try {
      await this.#membership.security.trust(Buffer.from(pem).toString(), env.nowMs());
    } catch (error) {
      log.warn({ error }, 'cannot trust the root CA certificate that a manager sent');
    }
  }

  /** Reports the reason to the leader, then stops. The node's tasks keep running. */
  async stopFor(reason: StopReason): Promise<void> {
    await this.#settleWorker();
    await Promise.all([this.#http.drain(), this.#worker?.beforeStop(reason)]);
    await this.#worker?.agent?.announceStop(reason);
    await this.#stopGracefully(reason);
  }

  /** Stops this node's tasks, then the node. */
  async leave(): Promise<void> {
    await this.#settleWorker();
    await this.#worker?.agent?.leave(LEAVE_TIMEOUT_MS);
    await this.#stopGracefully('leave');
  }

  async #stopGracefully(reason: MeshStop): Promise<void> {
    const mesh = this.#worker?.networking.mesh;
    if (mesh !== undefined) mesh.stopReason = reason;
    await this.stop();
  }

  /**
   * Leaves the cluster: stops the tasks and the node, and deletes its cluster state. A manager demotes itself
   * first, if the others can keep a quorum.
   */
  async forget(): Promise<void> {
    const { stateDir, log, manager } = this.#options;
    await this.#sockets?.withdraw();
    // A copy would demote the original.
    if (this.manager !== undefined && this.#diskVerdict === Verdict.CURRENT) {
      const isWorker = (): boolean => this.manager === undefined;
      await stepDown({ socket: manager.controlSocket, nodeId: this.nodeId, isWorker, log });
    }
    await this.leave();
    for (const path of await forgetCluster(stateDir))
      log.info({ path }, 'kept a file that containers wrote to');
    await removeContainerSockets({ nodeId: this.nodeId, stateDir });
    log.info({}, 'this node has left the cluster');
  }

  /** Stops the node. Its tasks keep running if their runtime allows it. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#settleWorker();
    const lock = this.#lock;
    this.#lock = undefined;
    await using parts = new AsyncDisposableStack();
    parts.use(lock);
    parts.use(this.#components);
  }
}
