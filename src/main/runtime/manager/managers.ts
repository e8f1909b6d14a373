/** The managers of the cluster by node, as the store, raft and the network together know them. */
import { within } from '../../../shared/kit/async-streams.ts';
import { allowsEngineManagers } from '../../../shared/model/nodes/engine-managers.ts';
import {
  NodeRole,
  RaftMemberStatusReachability,
  type WeightedPeer,
} from '../../../shared/wire/gen/types.ts';
import type { RaftMember } from '../../../shared/wire/gen/raft.ts';
import type { Members } from '../../orchestration/control/context.ts';
import { MANAGER_WEIGHT } from '../../orchestration/dispatcher/session-message.ts';
import type { RoleGroup } from '../../orchestration/leader/roles/roles.ts';
import type { Membership } from '../../cluster/operations/leave-refusal.ts';
import { GroupFeatures } from '../../cluster/operations/group-features.ts';
import type { RaftGroup } from '../../cluster/raft/group.ts';
import { missing, type RemovalVerdict } from '../../cluster/raft/membership.ts';
import type { Store } from '../../cluster/store/transaction.ts';

/** For a member to be removed. */
const REMOVAL_MS = 5000;

export type ManagersOptions = {
  readonly group: () => RaftGroup;
  readonly store: () => Pick<Store, 'view'>;
  /** This manager's. */
  readonly nodeId: string;
  /** `host:port` at which this manager is reached. */
  readonly address: () => string;
};

export class Managers {
  readonly #options: ManagersOptions;
  /** The last leader other than this manager. */
  #otherLeader: RaftMember | undefined;

  constructor(options: ManagersOptions) {
    this.#options = options;
  }

  get #group(): RaftGroup {
    return this.#options.group();
  }

  /** Whether the store wants the node to be one. */
  isWanted(nodeId: string): boolean {
    const node = this.#options.store().view((view) => view.nodes.get(nodeId));
    return node?.spec.desiredRole === NodeRole.MANAGER;
  }

  /** Whether a Docker Engine may become one. */
  allowsEngines(): boolean {
    const [cluster] = this.#options.store().view((view) => [...view.clusters.all()]);
    return allowsEngineManagers(cluster?.spec);
  }

  hasLeader(): boolean {
    return this.#group.leader() !== undefined;
  }

  leaderChanged(): void {
    const leader = this.#group.leader();
    if (leader !== undefined && leader.nodeId !== this.#options.nodeId) this.#otherLeader = leader;
  }

  /** The node of the previous leader, while it is a member that raft cannot reach. */
  lostLeader(): string | undefined {
    const raftId = this.#otherLeader?.raftId;
    if (raftId === undefined || this.#group.isReachable(raftId)) return undefined;
    return this.#group.driver.members().find((member) => member.raftId === raftId)?.nodeId;
  }

  /** What users call a node. */
  nameOf(nodeId: string): string {
    const { store } = this.#options;
    const hostname = store().view((view) => view.nodes.get(nodeId)?.description?.hostname);
    return hostname === undefined || hostname === '' ? nodeId : hostname;
  }

  /** What it would mean for the others if this manager left. */
  async leaveStanding(): Promise<Membership> {
    const { allowed, unreached } = await this.#group.judgeLeaving();
    return {
      name: this.nameOf(this.#options.nodeId),
      members: this.#group.driver.members().length,
      allowed,
      missing: this.#inWords(unreached),
    };
  }

  /** Where nodes find them. */
  peers(): readonly WeightedPeer[] {
    return this.#group.driver.members().map(({ nodeId, addr }) => ({
      peer: { nodeId, addr: this.#addressOf(nodeId, addr) },
      weight: MANAGER_WEIGHT,
    }));
  }

  /** For those who list and change nodes. */
  members(): Members {
    return {
      byNode: (nodeId) => {
        const { driver } = this.#group;
        const member = driver.members().find((other) => other.nodeId === nodeId);
        if (member === undefined) return undefined;
        const { raftId } = member;
        const leader = driver.status()?.leader === raftId;
        const reachability = this.#group.isReachable(raftId)
          ? RaftMemberStatusReachability.REACHABLE
          : RaftMemberStatusReachability.UNREACHABLE;
        return { raftId, addr: this.#addressOf(nodeId, member.addr), leader, reachability };
      },
      judgeRemoval: (raftId) => {
        const { allowed } = this.#group.judgeRemoval(raftId);
        return { allowed, missing: this.#missing(raftId) };
      },
    };
  }

  /** For the check of which features the managers implement. */
  features(): GroupFeatures {
    return new GroupFeatures({
      nodeId: this.#options.nodeId,
      members: () => this.#group.known(),
      leader: () => this.#group.leader()?.nodeId,
      nameOf: (nodeId) => this.nameOf(nodeId),
      connect: (address) => this.#group.connect(address),
      nowMs: () => performance.now(),
    });
  }

  /** For metrics. */
  raftView(): Pick<RaftGroup, 'report' | 'isReachable' | 'known' | 'connect'> {
    return this.#group;
  }

  /** For the leader's part that makes and unmakes managers. `copyImages` saves what only a leaving one has. */
  roleGroup(copyImages: (nodeId: string) => Promise<void>): RoleGroup {
    const group = this.#group;
    return {
      members: () => group.driver.members(),
      self: () => group.driver.status()?.id ?? 0n,
      canRemove: (raftId) => group.judgeRemoval(raftId).allowed,
      missing: (raftId) => this.#missing(raftId),
      remove: async (raftId) => {
        const leaving = group.driver.members().find((member) => member.raftId === raftId);
        await within(REMOVAL_MS, copyImages(leaving?.nodeId ?? ''), timedOut).catch(
          (cause: unknown) => {
            throw new Error('waiting to copy the stored images before a manager leaves', { cause });
          },
        );
        await within(REMOVAL_MS, group.remove(raftId), timedOut);
      },
      handOver: (signal) => group.handOver(signal),
    };
  }

  /** Who stands in the way of a member's removal, in words. */
  #missing(raftId: bigint): string {
    return this.#inWords(this.#group.judgeRemoval(raftId).unreached);
  }

  #inWords(unreached: RemovalVerdict['unreached']): string {
    return missing(unreached, (nodeId) => this.nameOf(nodeId));
  }

  /** The log may not know yet where this manager is reached now. */
  #addressOf(nodeId: string, known: string): string {
    return nodeId === this.#options.nodeId ? this.#options.address() : known;
  }
}

const timedOut = (): Error => new Error(`timed out after ${REMOVAL_MS} ms`);
