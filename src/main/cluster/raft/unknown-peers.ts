/**
 * Resolves unknown members that do not announce their address, as SwarmKit managers do not. Such a
 * member may now lead, but sends no entries until it gets a response. Other members supply the
 * address (`Raft.ResolveAddress`).
 */
import { RaftMember } from '../../../shared/wire/gen/raft.ts';

export type UnknownPeersOptions = {
  /** Members to ask. */
  readonly others: () => readonly RaftMember[];
  /** Asks one member; undefined if it does not respond or does not know. */
  readonly ask: (other: RaftMember, raftId: bigint) => Promise<string | undefined>;
  readonly meet: (member: RaftMember) => void;
};

export class UnknownPeers {
  readonly #options: UnknownPeersOptions;
  /** IDs with a lookup in progress. */
  readonly #sought = new Set<bigint>();

  constructor(options: UnknownPeersOptions) {
    this.#options = options;
  }

  /** Looks up a member's address. If that fails, the member's next message retries it. */
  async seek(raftId: bigint, nodeId: string): Promise<void> {
    if (this.#sought.has(raftId)) return;
    this.#sought.add(raftId);
    const { others, ask, meet } = this.#options;
    try {
      const answers = await Promise.all(others().map((other) => ask(other, raftId)));
      const addr = answers.find((answer) => answer !== undefined);
      if (addr !== undefined) meet(RaftMember.create({ raftId, nodeId, addr }));
    } finally {
      this.#sought.delete(raftId);
    }
  }
}
