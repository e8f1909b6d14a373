/** Applies nodes' desired roles, and removes demoted managers from the raft group. */
import { NodeRole } from '../../../../shared/wire/gen/types.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type {
  Controller,
  Leading,
  Reconciliation,
  Enqueue,
} from '../../../cluster/store/controller.ts';
import { type Group, type Member, plan, roleDue, type Step } from './core/plan.ts';

/** Retry delay for a removal that would lose quorum. */
const WAIT_MS = 5000;

/** The key for the raft group; every other key is a node ID. */
const GROUP = 'group';

/** The raft operations that this controller needs. */
export type RoleGroup = {
  readonly members: () => readonly Member[];
  /** This member's raft ID. */
  readonly self: () => bigint;
  readonly canRemove: (raftId: bigint) => boolean;
  /** Describes the managers that a removal waits for; empty if none. */
  readonly missing: (raftId: bigint) => string;
  /** Rejects on timeout. */
  readonly remove: (raftId: bigint) => Promise<void>;
  /** Resolves when this member is no longer the leader. */
  readonly handOver: (signal: AbortSignal) => Promise<void>;
};

export class Roles implements Controller {
  readonly name = 'roles';
  readonly ignoresTasks = true;
  readonly #leading: Leading;
  readonly #group: RoleGroup;
  /** The last warning, so that it is not repeated every five seconds. */
  #reported = '';

  constructor(leading: Leading, group: RoleGroup) {
    this.#leading = leading;
    this.#group = group;
  }

  onChanges(changes: readonly Change[], enqueue: Enqueue): void {
    for (const { kind, action, object } of changes) {
      if (kind !== 'node') continue;
      // A removed node may have left a raft member behind, even under an earlier leader.
      if (action !== 'update') enqueue(GROUP);
      if (action === 'remove' || object.spec.desiredRole === object.role) continue;
      enqueue(object.id);
      if (object.spec.desiredRole === NodeRole.WORKER) enqueue(GROUP);
    }
  }

  reconcile(key: string, enqueue: Enqueue): Reconciliation {
    return key === GROUP ? this.#reconcileGroup(enqueue) : this.#reconcileNode(key);
  }

  *#reconcileNode(nodeId: string): Reconciliation {
    const { store, log } = this.#leading;
    const node = store.head((view) => view.nodes.get(nodeId));
    const role = node === undefined ? undefined : roleDue(node, this.#group.members());
    if (node === undefined || role === undefined) return undefined;
    yield (tx) => tx.nodes.update({ ...node, role });
    const what = role === NodeRole.MANAGER ? 'manager' : 'worker';
    log.info({ node: nodeId, role: what }, "changed a node's role");
    return undefined;
  }

  *#reconcileGroup(enqueue: Enqueue): Reconciliation {
    for (;;) {
      const { members, self, canRemove } = this.#group;
      const group: Group = { members: members(), self: self(), canRemove };
      const { step, waiting } = this.#leading.store.head((view) => plan(view, group));
      this.#reportWaiting(waiting);
      if (step === undefined) {
        return waiting.length > 0 ? this.#leading.env.nowMs() + WAIT_MS : undefined;
      }
      yield* this.#do(step);
      if (step.do === 'remove') enqueue(step.member.nodeId);
    }
  }

  *#do(step: Step): Generator<Promise<void>, void, void> {
    const { log } = this.#leading;
    if (step.do === 'remove') {
      yield this.#group.remove(step.member.raftId);
      log.info({ node: step.member.nodeId }, 'removed a manager from the raft group');
      return;
    }
    log.info({}, 'this manager is being demoted; transferring leadership');
    const reconcile = new AbortController();
    try {
      yield this.#group.handOver(reconcile.signal);
    } finally {
      reconcile.abort(new Error('this manager is no longer the leader'));
    }
  }

  #reportWaiting(waiting: readonly Member[]): void {
    const lines = waiting.map(({ nodeId, raftId }) => `${nodeId}${this.#group.missing(raftId)}`);
    const text = lines.join('; ');
    if (text !== '' && text !== this.#reported) {
      const what = 'cannot remove demoted managers from the raft group yet: quorum would be lost';
      this.#leading.log.warn({ managers: lines }, what);
    }
    this.#reported = text;
  }
}
