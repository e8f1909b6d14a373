/** Serializes a leader's membership changes. */
import type { ConfChange } from '../../../shared/wire/gen/raftpb.ts';

export type MembershipChange = Pick<ConfChange, 'type' | 'nodeId' | 'context'>;

export class MembershipChanges {
  readonly #propose: (change: ConfChange) => void;
  #lastId: bigint;
  #underWay: { readonly id: bigint; readonly settled: PromiseWithResolvers<void> } | undefined;
  #last: Promise<void> = Promise.resolve();

  /** IDs start after `firstId`. `propose` throws if the change is refused. */
  constructor(firstId: bigint, propose: (change: ConfChange) => void) {
    this.#lastId = firstId;
    this.#propose = propose;
  }

  /** Queues a change, because the core ignores a concurrent one. Resolves when it is applied. */
  make(change: MembershipChange): Promise<void> {
    const done = this.#last.then(() => this.#begin(change));
    this.#last = done.catch(() => undefined);
    return done;
  }

  applied(id: bigint): void {
    if (this.#underWay?.id !== id) return;
    this.#underWay.settled.resolve();
    this.#underWay = undefined;
  }

  /** Rejects the pending change, which may still commit. */
  lost(error: Error): void {
    this.#underWay?.settled.reject(error);
    this.#underWay = undefined;
  }

  #begin(change: MembershipChange): Promise<void> {
    const id = (this.#lastId += 1n);
    this.#propose({ ...change, id });
    const settled = Promise.withResolvers<void>();
    this.#underWay = { id, settled };
    return settled.promise;
  }
}
