/** The leader's `RaftMembership` service. */
import { HOW_TO_ALLOW } from '../../../shared/model/nodes/engine-managers.ts';
import { type JoinResponse, RaftMember } from '../../../shared/wire/gen/raft.ts';
import { type ConfChange, ConfChangeType } from '../../../shared/wire/gen/raftpb.ts';
import type { Caller } from '../rpc/authorise.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { implement, type Implementation } from '../rpc/service.ts';
import type { Make } from './dial-back.ts';

/** The group as this member sees it. */
export type Group = {
  readonly leading: () => boolean;
  readonly members: () => readonly RaftMember[];
  readonly isRemoved: (raftId: bigint) => boolean;
  /** This member's raft ID. */
  readonly self: () => bigint;
  /** `host:port` at which this member is reached. */
  readonly address: () => string;
  /** Whether another member is currently reachable. */
  readonly isActive: (raftId: bigint) => boolean;
  readonly change: (change: Pick<ConfChange, 'type' | 'nodeId' | 'context'>) => Promise<void>;
  /** A random raft ID. */
  readonly newId: () => bigint;
  /** Identifies the manager at an address. @throws RpcError Unknown unless it is ready to join. */
  readonly dialBack: (address: string) => Promise<Make>;
  /** Whether the member still runs at its known address, so that a caller with this other one is a copy. */
  readonly isCopy: (member: RaftMember, announced: string) => Promise<boolean>;
  /** Whether a node should be a manager. A demoted node must not rejoin on its own. */
  readonly mayJoin: (nodeId: string) => boolean;
  /** Whether a Docker Engine may join. */
  readonly allowsEngines: () => boolean;
  /** A node's display name. */
  readonly nameOf: (nodeId: string) => string;
};

/** The effect of a member's removal on the quorum. */
export type RemovalVerdict = {
  /** Whether a majority of the remaining members is reachable. */
  readonly allowed: boolean;
  /** The remaining members that are unreachable. */
  readonly unreached: readonly RaftMember[];
};

const lostLeader = (): RpcError =>
  new RpcError(
    Code.FAILED_PRECONDITION,
    'raft: failed to process the request: node lost leader status',
  );

const notMeant = (nodeId: string): RpcError =>
  new RpcError(
    Code.FAILED_PRECONDITION,
    `node ${nodeId} does not have the manager role; promote it before it joins`,
  );

const noEngines = (): RpcError =>
  new RpcError(
    Code.FAILED_PRECONDITION,
    'a Docker Engine cannot be a manager of this cluster unless it is allowed: join it with the worker ' +
      `token, or allow it (${HOW_TO_ALLOW})`,
  );

export const stillRuns = ({ addr }: RaftMember): RpcError =>
  new RpcError(Code.FAILED_PRECONDITION, `this manager is already running at ${addr}`);

type HostPort = { readonly host: string; readonly port: string };

/** `undefined` unless it is `host:port`, an IPv6 host in brackets. */
function parseAddress(address: string): HostPort | undefined {
  const match = /^(?:\[([^[\]]*)\]|([^:[\]]*)):(\d+)$/.exec(address);
  if (match === null) return undefined;
  const [, v6, plain, port = ''] = match;
  return Number(port) < 1 || Number(port) > 65_535 ? undefined : { host: v6 ?? plain ?? '', port };
}

const WILDCARDS: ReadonlySet<string> = new Set(['', '0.0.0.0', '::']);

/**
 * The joining member's address: the given one, with the caller's IP if its host is a wildcard.
 * @throws RpcError InvalidArgument
 */
export function reachableAddress(given: string, remoteAddress: string): string {
  const parsed = parseAddress(given);
  if (parsed === undefined) {
    throw new RpcError(Code.INVALID_ARGUMENT, `invalid address ${given} in raft join request`);
  }
  if (!WILDCARDS.has(parsed.host)) return given;
  const caller = parseAddress(remoteAddress);
  if (caller === undefined) {
    throw new RpcError(Code.INVALID_ARGUMENT, `invalid address ${given} in raft join request`);
  }
  const host = caller.host.includes(':') ? `[${caller.host}]` : caller.host;
  return `${host}:${parsed.port}`;
}

export class Membership {
  readonly #group: Group;
  /** Serializes changes. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(group: Group) {
    this.#group = group;
  }

  get service(): Implementation {
    return implement('RaftMembership', {
      Join: ({ addr }, caller) => this.#oneByOne(() => this.#join(addr, caller)),
      Leave: ({ node }) => this.#oneByOne(() => this.#leave(node)),
    });
  }

  /** Checks that a majority of the remaining members is reachable, which only a leader tracks. */
  judgeRemoval(raftId: bigint, isReached = this.#group.isActive): RemovalVerdict {
    const { members, self } = this.#group;
    const others = members().filter((member) => member.raftId !== raftId);
    const unreached = others.filter((other) => other.raftId !== self() && !isReached(other.raftId));
    const majority = Math.floor((members().length - 1) / 2) + 1;
    return { allowed: others.length - unreached.length >= majority, unreached };
  }

  /**
   * Removes a member permanently; resolves when this member has applied the change.
   * @throws RpcError if this member does not lead, the member is unknown, or quorum would be lost
   */
  remove(raftId: bigint): Promise<void> {
    return this.#oneByOne(() => this.#remove(raftId));
  }

  /** Updates this member's address in the log, if it has changed. */
  announceOwnAddress(): Promise<void> {
    return this.#oneByOne(() => {
      this.#assertLeads();
      return this.#announceOwnAddress();
    });
  }

  #oneByOne<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#last.then(work, work);
    this.#last = done;
    return done;
  }

  #assertLeads(): void {
    if (!this.#group.leading()) throw lostLeader();
  }

  async #join(given: string, caller: Caller): Promise<JoinResponse> {
    const addr = reachableAddress(given, caller.remoteAddress);
    const joined = this.#memberOf(caller);
    // A retry after a lost response. Any member may answer, since two cannot elect without it.
    if (joined?.addr === addr) return this.#welcome(joined.raftId);
    this.#assertLeads();
    if (joined !== undefined && (await this.#group.isCopy(joined, given))) throw stillRuns(joined);
    const make = await this.#group.dialBack(addr);
    this.#assertLeads();
    await this.#announceOwnAddress();
    const known = this.#memberOf(caller);
    if (known === undefined) this.#assertMayJoin(caller.nodeId, make);
    const member = { raftId: known?.raftId ?? this.#unusedId(), nodeId: caller.nodeId, addr };
    if (known === undefined) await this.#put(ConfChangeType.ConfChangeAddNode, member);
    else if (known.addr !== addr) await this.#put(ConfChangeType.ConfChangeUpdateNode, member);
    return this.#welcome(member.raftId);
  }

  #assertMayJoin(nodeId: string, make: Make): void {
    const { mayJoin, allowsEngines } = this.#group;
    if (make === 'engine' && !allowsEngines()) throw noEngines();
    if (!mayJoin(nodeId)) throw notMeant(nodeId);
  }

  #memberOf(caller: Caller): RaftMember | undefined {
    return this.#group.members().find(({ nodeId }) => nodeId === caller.nodeId);
  }

  #welcome(raftId: bigint): JoinResponse {
    return { raftId, members: this.#group.members(), removedMembers: [] };
  }

  /** The first manager's address in the log may be stale, since no peer has needed it yet. */
  async #announceOwnAddress(): Promise<void> {
    const { members, self, address } = this.#group;
    const own = members().find(({ raftId }) => raftId === self());
    if (own === undefined || own.addr === address()) return;
    await this.#put(ConfChangeType.ConfChangeUpdateNode, { ...own, addr: address() });
  }

  async #put(type: ConfChangeType, member: Omit<RaftMember, 'status'>): Promise<void> {
    const context = RaftMember.encode(RaftMember.create(member));
    await this.#group.change({ type, nodeId: member.raftId, context });
  }

  #unusedId(): bigint {
    const { members, isRemoved, newId } = this.#group;
    for (;;) {
      const id = newId();
      if (!isRemoved(id) && members().every(({ raftId }) => raftId !== id)) return id;
    }
  }

  async #leave(node: RaftMember | undefined): Promise<object> {
    if (node === undefined) {
      throw new RpcError(Code.INVALID_ARGUMENT, 'no node information provided');
    }
    await this.#remove(node.raftId);
    return {};
  }

  async #remove(raftId: bigint): Promise<void> {
    this.#assertLeads();
    const { members, change, nameOf } = this.#group;
    if (members().every((member) => member.raftId !== raftId)) {
      throw new RpcError(Code.UNKNOWN, 'raft: member unknown');
    }
    const { allowed, unreached } = this.judgeRemoval(raftId);
    if (!allowed) {
      throw new RpcError(
        Code.UNKNOWN,
        'raft: member cannot be removed, because removing it may result in loss of quorum' +
          missing(unreached, nameOf),
      );
    }
    await change({ type: ConfChangeType.ConfChangeRemoveNode, nodeId: raftId, context: undefined });
  }
}

/** A suffix for a refusal that lists the unreachable managers; empty if there are none. */
export function missing(
  unreached: readonly RaftMember[],
  nameOf: (nodeId: string) => string,
): string {
  if (unreached.length === 0) return '';
  const names = unreached.map(({ nodeId, addr }) => `${nameOf(nodeId)} (${addr})`);
  return `: managers not reached: ${names.join(', ')}`;
}
