/** A raft member with its networking: the driver, the transport and its gRPC services. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ManagerReport } from '../../../shared/wire/gen/operations.ts';
import { type JoinResponse, RaftMember } from '../../../shared/wire/gen/raft.ts';
import { type Message, MessageType } from '../../../shared/wire/gen/raftpb.ts';
import { PermanentError } from '../../base/kit/permanent-error.ts';
import { Channel } from '../rpc/client.ts';
import { Code, hasCode } from '../../../shared/rpc/errors.ts';
import type { Credentials } from '../rpc/listener.ts';
import type { Records } from '../rpc/authorise.ts';
import type { Implementation } from '../rpc/service.ts';
import { type Adoption, adoptionOf, type Joiner } from './adoption.ts';
import { askManager, askStatus } from './ask-status.ts';
import { dialBack } from './dial-back.ts';
import { type DriverOptions, RAFT, RaftDriver } from './driver.ts';
import { type Candidate, handOver } from './handover.ts';
import type { StoredSnapshot } from './log/durable-log.ts';
import { knownMembers, type Met, stillMet } from './known-members.ts';
import { JOIN_AGAIN } from './log/remedy.ts';
import { isProcessSilent } from '../rpc/connection.ts';
import { Membership, reachableAddress, type RemovalVerdict } from './membership.ts';
import { newRaftId } from './raft-id.ts';
import { UnknownPeers } from './unknown-peers.ts';
import { raftService, replicationService, type Sender } from './transport/service.ts';
import { RaftTransport } from './transport/transport.ts';

const JOIN = {
  /** Time for the leader to dial back and commit. */
  requestTimeoutMs: 25_000,
  pauseMs: 1000,
  /** An election or another join may make an attempt fail. */
  attemptsMax: 10,
} as const;

/** Timeout for a member to resolve another member's address. */
const ASK_ADDRESS_MS = 2000;

/** A host that is off delays a move only briefly, and an overloaded manager has time to respond. */
const ASK_ORIGINAL = { connectMs: 1000, timeoutMs: 10_000 } as const;

const HANDOVER = {
  timeoutMs: 25_000,
  /** Polls per tick. */
  checksPerTick: 10,
  /** The core's default. */
  electionTicks: 10,
} as const;

export type GroupOptions = Omit<DriverOptions, 'send' | 'member'> & {
  readonly credentials: () => Credentials;
  /** Lets managers authenticate each other after their certificates expired while down. */
  readonly records?: Records;
  /** `host:port` at which others reach this member. */
  readonly address: () => string;
  /** Whether a node should be a manager, according to the local store. */
  readonly mayJoin: (nodeId: string) => boolean;
  /** Whether a Docker Engine may become a manager, according to the local store. */
  readonly allowsEngines: () => boolean;
  /** A node's display name. */
  readonly nameOf: (nodeId: string) => string;
  /** Called, possibly more than once, when peers or the log report this member's removal. */
  readonly onRemoved: () => void;
};

/** This member's local view of the group. */
export type GroupReport = Omit<ManagerReport, 'clusterId' | 'nodeId' | 'hostname'>;

/** The parameters and callbacks of a join. */
export type Joining = Joiner & {
  /** `host:port` of all known managers. */
  readonly addresses: () => readonly string[];
  /** `host:port` of a manager to ask; a different one after a failure, if possible. */
  readonly address: () => string;
  /** Reports that the attempt through this manager failed. */
  readonly failed: (address: string) => void;
  /** Called once the membership is stored. Raft starts only after this resolves. */
  readonly joined: (raftId: bigint) => Promise<void>;
};

export class RaftGroup {
  readonly driver: RaftDriver;
  readonly #options: GroupOptions;
  readonly #transport: RaftTransport;
  readonly #membership: Membership;
  readonly #unknownPeers = new UnknownPeers({
    others: () => this.#others(),
    ask: (other, raftId) => this.#askAddress(other, raftId),
    meet: (member) => this.#meet(member),
  });
  /** Members that announced an address which the log does not have. */
  #met: ReadonlyMap<bigint, Met> = new Map();
  readonly #stopping = new AbortController();
  #isReplayed = false;
  #isOutdated = false;
  #isAnnouncing = false;

  constructor(options: GroupOptions) {
    this.#options = options;
    const { logger, onRemoved, onMembers } = options;
    const connect = (address: string, onLost?: () => void): Channel =>
      this.connect(address, onLost);
    this.driver = new RaftDriver({
      ...options,
      send: (messages) => this.#transport.send(messages),
      onMembers: () => {
        this.#met = stillMet(this.driver, this.#met);
        this.#setPeers();
        if (this.driver.isRemoved(this.#raftId)) onRemoved();
        // A copy of this manager may have put its own address into the log.
        else if (this.#isReplayed) void this.#announceAddress();
        onMembers?.();
      },
    });
    this.#transport = new RaftTransport({
      connect,
      ownAddress: options.address,
      openSnapshot: () => this.driver.openSnapshot(),
      log: logger,
      events: {
        unreachable: (raftId) => this.driver.reportUnreachable(raftId),
        snapshot: (raftId, arrived) => this.driver.reportSnapshot(raftId, arrived),
        gone: (raftId) => this.driver.reportGone(raftId),
        removed: onRemoved,
      },
    });
    const { driver } = this;
    this.#membership = new Membership({
      leading: () => driver.leading,
      members: () => driver.members(),
      isRemoved: (raftId) => driver.isRemoved(raftId),
      self: () => this.#raftId,
      address: options.address,
      isActive: (raftId) => this.#transport.isActive(raftId),
      change: (change) => driver.changeMembership(change),
      newId: newRaftId,
      dialBack: (given) => dialBack(connect, given),
      isCopy: (member, announced) => this.#isCopy(member, announced),
      mayJoin: options.mayJoin,
      allowsEngines: options.allowsEngines,
      nameOf: options.nameOf,
    });
  }

  /** `Raft`, `Replication` and `RaftMembership`. */
  get services(): readonly Implementation[] {
    const { driver } = this;
    const receiver = {
      raftId: () => this.#raftId,
      members: () => this.known(),
      meet: (member: RaftMember) => this.#meet(member),
      isCopy: (member: RaftMember, announced: string) => this.#isCopy(member, announced),
      seek: (raftId: bigint, nodeId: string) => void this.#unknownPeers.seek(raftId, nodeId),
      isRemoved: (raftId: bigint) => driver.isRemoved(raftId),
      isHealthy: (raftId: bigint) => this.#transport.isHealthy(raftId),
      receive: (message: Message) => this.#receive(message),
    };
    const { logger } = this.#options;
    return [
      raftService(receiver, logger),
      replicationService(receiver, logger),
      this.#membership.service,
    ];
  }

  /**
   * A copy from when this member was alone elects itself and commits entries of its own, so it cannot catch up. A log
   * that is being replayed may yet add the sender.
   */
  #receive(message: Message): void {
    const { driver } = this;
    if (!driver.isSoleVoter) return driver.receive(message);
    if (!this.#isReplayed || this.#isOutdated || message.type !== MessageType.MsgHeartbeat) return;
    this.#isOutdated = true;
    const cause = 'its state directory is a copy from before the other managers joined';
    this.#options.onFatal(new PermanentError(`cannot run this manager: ${cause}; ${JOIN_AGAIN}`));
  }

  /** This member's view of the log and group; zeros for what has not started yet. */
  report(): GroupReport {
    const { log, address } = this.#options;
    const { driver } = this;
    const status = driver.status();
    return {
      raftId: this.#raftId,
      addr: address(),
      term: status?.term ?? 0,
      leader: status?.leader ?? 0n,
      commitIndex: status?.commit ?? 0,
      appliedIndex: driver.appliedIndex,
      firstIndex: log.firstIndex(),
      lastIndex: log.lastIndex(),
      snapshotIndex: log.snapshot()?.metadata.index ?? 0,
      snapshotBytes: log.snapshotBytes(),
      logBytes: log.sizeBytes(),
      members: driver.members(),
      removedMembers: driver.removed(),
      followers: [...(status?.progress ?? [])]
        .filter(([raftId]) => raftId !== this.#raftId)
        .map(([raftId, { match }]) => ({ raftId, matchIndex: match })),
    };
  }

  /**
   * A snapshot of everything applied so far. The caller must dispose of it.
   * @throws if it cannot be stored
   */
  async takeSnapshot(): Promise<StoredSnapshot> {
    await this.driver.takeSnapshot();
    const stored = this.#options.log.readSnapshot();
    if (stored === undefined) throw new Error('this manager has not applied any raft entry yet');
    return stored;
  }

  /** Whether this member is the only voter. */
  get isAlone(): boolean {
    return this.driver.isSoleVoter;
  }

  /** The leader, as far as this member knows. */
  leader(): RaftMember | undefined {
    const raftId = this.driver.status()?.leader;
    return this.known().find((member) => member.raftId === raftId);
  }

  /** Whether a member is this one, or received the last message sent to it. */
  isReachable(raftId: bigint): boolean {
    return raftId === this.#raftId || this.#transport.isActive(raftId);
  }

  /** Whether removing a member would keep the quorum. */
  judgeRemoval(raftId: bigint): RemovalVerdict {
    return this.#membership.judgeRemoval(raftId);
  }

  /** Whether this member's removal keeps the quorum. Checks peers, so it works on a follower. */
  async judgeLeaving(): Promise<RemovalVerdict> {
    const asked = this.#others().map(async ({ raftId }) => {
      return (await this.#transport.isHealthy(raftId)) ? [raftId] : [];
    });
    const healthy = new Set((await Promise.all(asked)).flat());
    return this.#membership.judgeRemoval(this.#raftId, (raftId) => healthy.has(raftId));
  }

  /**
   * Removes a member permanently.
   * @throws RpcError, StoreError as `Membership` and the driver do
   */
  remove(raftId: bigint): Promise<void> {
    return this.#membership.remove(raftId);
  }

  /**
   * Transfers leadership; resolves when this member no longer leads.
   * @throws Error if no member took over in time; the signal's reason
   */
  handOver(signal: AbortSignal): Promise<void> {
    const { tickMs = RAFT.tickMs, settings } = this.#options;
    const { driver } = this;
    return handOver({
      leading: () => driver.isLeader,
      candidates: () => this.#candidates(),
      transfer: (to) => driver.transferLeadership(to),
      pollMs: Math.max(1, tickMs / HANDOVER.checksPerTick),
      attemptMs: tickMs * (settings?.electionTicks ?? HANDOVER.electionTicks),
      timeoutMs: HANDOVER.timeoutMs,
      signal: AbortSignal.any([signal, this.#stopping.signal]),
    });
  }

  /**
   * Joins the group through a manager and stores the result. This node's listener must be up with
   * `Raft` health serving, because the leader dials back. A node that was already added needs no
   * leader.
   */
  async join(joining: Joining): Promise<void> {
    const { log, logger } = this.#options;
    const { signal } = this.#stopping;
    for (let attempt = 1; ; attempt += 1) {
      const asked = joining.address();
      try {
        logger.debug({ asked, attempt }, 'requesting to join the raft group');
        const known = await this.#adoption(joining);
        const { member, members } = known ?? (await this.#letIn(asked, joining));
        logger.debug({ raftId: member.raftId.toString(16) }, 'joined the raft group');
        await log.saveMember({ ...member, addr: this.#options.address() }, members);
        await joining.joined(member.raftId);
        return;
      } catch (error) {
        signal.throwIfAborted();
        const final =
          hasCode(error, Code.INVALID_ARGUMENT) || hasCode(error, Code.PERMISSION_DENIED);
        if (final || attempt >= JOIN.attemptsMax) throw error;
        logger.warn({ error, attempt, asked }, 'cannot join the raft group; retrying');
        joining.failed(asked);
      }
      await sleep(JOIN.pauseMs, undefined, { signal });
    }
  }

  /** This node's existing membership, if the other managers report one. */
  async #adoption(joining: Joining): Promise<Adoption | undefined> {
    return adoptionOf(await this.#askStatus(joining.addresses()), joining);
  }

  /** Queries other managers, which also gives them this manager's address. */
  async #askStatus(addresses: readonly string[]): Promise<readonly ManagerReport[]> {
    const { logger: log, address } = this.#options;
    const { signal } = this.#stopping;
    const connect = (other: string): Channel => this.connect(other);
    const answering = await askStatus(addresses, connect, { log, signal, listensAt: address() });
    return answering.flatMap(({ report }) => report ?? []);
  }

  /** A manager that has moved may still be reached at its old address, but then reports the new one. */
  async #isCopy({ raftId, addr }: RaftMember, announced: string): Promise<boolean> {
    try {
      const { connectMs, timeoutMs } = ASK_ORIGINAL;
      using channel = this.connect(addr).withTimeouts({ connectMs });
      const report = await askManager(channel, { timeoutMs, signal: this.#stopping.signal });
      return report?.raftId === raftId && report.addr !== announced;
    } catch (error) {
      this.#options.logger.debug({ error, addr }, "no status from a manager's previous address");
      // An overloaded original still runs, and a copy's vote beside it could undo committed entries.
      return isProcessSilent(error);
    }
  }

  /** Records the address that a calling manager announced, if it is a member and no copy of one. */
  async observed({ nodeId, remoteAddress, listensAt }: Sender): Promise<void> {
    const known = this.driver.members().find((member) => member.nodeId === nodeId);
    if (known === undefined || listensAt === undefined) return;
    const addr = reachableAddress(listensAt, remoteAddress);
    const current = this.known().find(({ raftId }) => raftId === known.raftId) ?? known;
    if (current.addr !== addr && !(await this.#isCopy(current, listensAt)))
      this.#meet({ ...known, addr });
  }

  async #letIn(address: string, { nodeId, hasHeld }: Joining): Promise<Adoption> {
    const { raftId, members } = await this.#askToJoin(address);
    if (hasHeld(raftId)) {
      throw new Error(`${address} has not yet applied the earlier removal of this manager`);
    }
    return { member: RaftMember.create({ raftId, nodeId }), members };
  }

  /** Resolves when the log is replayed. */
  async start(): Promise<void> {
    this.#setPeers();
    await this.driver.start();
    this.#isReplayed = true;
    void this.#announceAddress();
  }

  /** Aborts anything that waits for other members: a join or a leadership transfer. */
  giveUp(): void {
    this.#stopping.abort(new Error('the manager is shutting down'));
  }

  async stop(): Promise<void> {
    this.giveUp();
    await this.driver.stop().finally(() => this.#transport.stop());
  }

  /** Reconnects to peers after this node's certificate has changed. */
  reconnect(): void {
    this.#transport.reconnect();
  }

  async #askToJoin(address: string): Promise<JoinResponse> {
    using channel = this.connect(address);
    const call = { signal: this.#stopping.signal, timeoutMs: JOIN.requestTimeoutMs };
    // Awaited here, so that the channel stays open.
    return await channel.service('RaftMembership').Join({ addr: this.#options.address() }, call);
  }

  /**
   * Announces a changed address through any member that responds, until the local log has it. This
   * log may be behind: a member that stopped before its log included itself receives nothing until
   * the others know its address. Never rejects.
   */
  async #announceAddress(): Promise<void> {
    const { address, logger } = this.#options;
    const { signal } = this.#stopping;
    if (this.#isAnnouncing) return;
    this.#isAnnouncing = true;
    for (let attempt = 0; !signal.aborted; attempt += 1) {
      const known = this.driver.members().find(({ raftId }) => raftId === this.#raftId);
      if (known?.addr === address()) break;
      try {
        if (known !== undefined) await this.#announceAddressOnce(attempt);
        else await this.#showItself();
      } catch (error) {
        logger.debug(
          { error, attempt },
          "cannot announce this manager's new address to the other managers yet",
        );
      }
      await sleep(JOIN.pauseMs, undefined, { signal }).catch(() => undefined);
    }
    this.#isAnnouncing = false;
  }

  /**
   * Contacts the others while the log does not include this member. It cannot campaign then, so
   * they would not otherwise learn its address, nor would it learn of its removal.
   */
  async #showItself(): Promise<void> {
    const reports = await this.#askStatus(this.#others().map(({ addr }) => addr));
    const isGone = reports.some(({ removedMembers }) => removedMembers.includes(this.#raftId));
    if (isGone) this.#options.onRemoved();
  }

  async #announceAddressOnce(attempt: number): Promise<void> {
    if (this.driver.leading) {
      await this.#membership.announceOwnAddress();
      return;
    }
    const others = this.#others();
    const other = others[attempt % others.length];
    if (other === undefined) return;
    const { raftId } = await this.#askToJoin(other.addr);
    // A member that was removed and promoted again has been added under a new ID.
    if (raftId !== this.#raftId) this.#options.onRemoved();
  }

  #candidates(): readonly Candidate[] {
    const status = this.driver.status();
    return [...(status?.progress ?? [])]
      .filter(([raftId]) => raftId !== this.#raftId)
      .map(([raftId, { match }]) => ({
        raftId,
        lag: (status?.lastIndex ?? 0) - match,
        reachedSinceMs: this.#transport.activeSinceMs(raftId),
      }));
  }

  /** Asks a member for another member's address. Never rejects. */
  async #askAddress({ addr }: RaftMember, raftId: bigint): Promise<string | undefined> {
    const call = { timeoutMs: ASK_ADDRESS_MS, signal: this.#stopping.signal };
    try {
      using channel = this.connect(addr);
      const answer = await channel.service('Raft').ResolveAddress({ raftId }, call);
      return answer.addr === '' ? undefined : answer.addr;
    } catch (error) {
      this.#options.logger.debug(
        { error, asked: addr },
        "cannot resolve a manager's address through another member",
      );
      return undefined;
    }
  }

  get #raftId(): bigint {
    return this.#options.log.member()?.raftId ?? 0n;
  }

  /** The members with their latest known addresses, which the log may not have yet. */
  known(): readonly RaftMember[] {
    return knownMembers(this.driver, this.#raftId, this.#options.log.peers(), this.#met);
  }

  #meet(member: RaftMember): void {
    const { raftId } = member;
    const insteadOf = this.driver.members().find((known) => known.raftId === raftId)?.addr;
    this.#met = new Map(this.#met).set(raftId, { member, insteadOf });
    this.#setPeers();
  }

  #setPeers(): void {
    this.#transport.setPeers(this.#others());
  }

  #others(): readonly RaftMember[] {
    return this.known().filter(({ raftId }) => raftId !== this.#raftId);
  }

  /** Connects to a manager. `onLost` is called when the connection ends, except by `close`. */
  connect(address: string, onLost?: () => void): Channel {
    const { credentials, records = {} } = this.#options;
    const { rootPem, ...identity } = credentials();
    return new Channel({ to: 'manager', address, rootPem, identity, records }, onLost);
  }
}
