/** The features of every manager in the raft group, asked for on demand. */
import { ANNOUNCED_FEATURES, FEATURE_NAMES } from '../../../shared/model/features.ts';
import { ManagerFeatures } from '../../../shared/wire/gen/operations.ts';
import type { RaftMember } from '../../../shared/wire/gen/raft.ts';
import type { Channel } from '../rpc/client.ts';
import { askFeatures } from './ask-features.ts';
import { unreached } from './unreached.ts';

/** Time limit for asking one manager; all are asked in parallel. */
const ASK_TIMEOUT_MS = 3000;

/** How long a result is reused, so that deploying a stack asks each manager once. */
const REUSE_MS = 5000;

export type GroupFeaturesOptions = {
  /** This manager's node. */
  readonly nodeId: string;
  readonly members: () => readonly RaftMember[];
  /** The node id of the leader, if one is known. */
  readonly leader: () => string | undefined;
  readonly nameOf: (nodeId: string) => string;
  readonly connect: (address: string) => Channel;
  /** A clock that never goes back. */
  readonly nowMs: () => number;
};

type Result = Partial<Pick<ManagerFeatures, 'engine' | 'features' | 'error'>>;

export class GroupFeatures {
  readonly #options: GroupFeaturesOptions;
  /** By raft id, which a node does not keep when it is demoted and promoted again. */
  readonly #recent = new Map<bigint, { readonly atMs: number; readonly result: Result }>();
  /** Concurrent requests share one call. */
  readonly #asking = new Map<bigint, Promise<Result>>();

  constructor(options: GroupFeaturesOptions) {
    this.#options = options;
  }

  /** This manager. */
  own(): ManagerFeatures {
    return this.#describe(this.#options.nodeId, { features: ANNOUNCED_FEATURES });
  }

  /** This manager, then the others. Never rejects: a manager that does not respond has an `error`. */
  async all(): Promise<readonly ManagerFeatures[]> {
    const { members, nodeId, nowMs } = this.#options;
    for (const [raftId, { atMs }] of this.#recent) {
      if (nowMs() - atMs >= REUSE_MS) this.#recent.delete(raftId);
    }
    const others = members().filter((member) => member.nodeId !== nodeId);
    const results = await Promise.all(others.map((member) => this.#resultOf(member)));
    return [this.own(), ...results.map(([id, result]) => this.#describe(id, result))];
  }

  #describe(nodeId: string, result: Result): ManagerFeatures {
    const { nameOf, leader } = this.#options;
    const about = { nodeId, name: nameOf(nodeId), leader: leader() === nodeId };
    return ManagerFeatures.create({ ...about, ...result });
  }

  async #resultOf(member: RaftMember): Promise<readonly [nodeId: string, Result]> {
    const { leader, nowMs } = this.#options;
    const { raftId, nodeId } = member;
    const recent = this.#recent.get(raftId)?.result;
    // A follower that is down must not delay every request; a leader must always be known.
    if (recent !== undefined && (recent.error === undefined || leader() !== nodeId)) {
      return [nodeId, recent];
    }
    const asking =
      this.#asking.get(raftId) ?? this.#ask(member).finally(() => this.#asking.delete(raftId));
    this.#asking.set(raftId, asking);
    const result = await asking;
    // A manager that lacks a feature is asked every time, so that its upgrade takes effect immediately.
    const isOlder = FEATURE_NAMES.some((name) => result.features?.includes(name) === false);
    if (isOlder && result.engine !== true) this.#recent.delete(raftId);
    else this.#recent.set(raftId, { atMs: nowMs(), result });
    return [nodeId, result];
  }

  async #ask({ addr }: RaftMember): Promise<Result> {
    try {
      using channel = this.#options.connect(addr);
      return await askFeatures(channel, { timeoutMs: ASK_TIMEOUT_MS });
    } catch (error) {
      return { error: unreached(addr, error) };
    }
  }
}
