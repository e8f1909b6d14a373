/**
 * Scans a service's tasks to find its slots, and which of them need reconciling. The scan spans
 * several event-loop iterations; a slot that changes meanwhile is reconciled separately.
 */
import { isHeld } from '../../../../../shared/model/nodes/node-status.ts';
import { hasEnded, isWanted } from '../../../../../shared/model/states.ts';
import type { Node } from '../../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../../shared/wire/gen/specs.ts';
import { TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../../cluster/store/view.ts';
import type { SlotKey } from './ledger.ts';
import { isPreassigned } from './move.ts';
import type { Gate } from './plan-slot.ts';
import type { Rules } from './rules.ts';
import { SlotNumbers } from './slot-numbers.ts';
import { SlotSet } from './slot-set.ts';
import { isLost } from './tasks.ts';

export const slotOf = (
  row: Pick<TaskRow, 'slot' | 'nodeId'>,
  { isGlobal }: Pick<Rules, 'isGlobal'>,
): SlotKey => (isGlobal ? row.nodeId : row.slot);

/**
 * Whether a global service should have, keep, stop or remove its task on this node (see `Gate`).
 */
export function gateOf(
  node: Node | undefined,
  { matches, isStopped }: Pick<Rules, 'matches' | 'isStopped'>,
): Gate {
  if (node === undefined || isStopped) return 'gone';
  if (isLost(node) || !matches(node)) return 'closed';
  if (isHeld(node)) return 'held';
  return node.spec.availability === NodeSpecAvailability.ACTIVE ? 'open' : 'held';
}

export class Survey {
  /** Slots with a task that is not being removed. */
  readonly held = new SlotNumbers();
  readonly #rules: Rules;
  /**
   * During an update every slot is reconciled, to rebuild the update's in-memory state (`Ledger`).
   */
  readonly #isUpdating: boolean;
  /** Slots with an up-to-date task that needs no change. */
  readonly #good = new SlotSet();
  readonly #unsure = new SlotSet();
  /** Slots with a task that is no longer meant to run. They may need a replacement. */
  readonly #past = new SlotSet();

  constructor(rules: Rules, isUpdating: boolean) {
    this.#rules = rules;
    this.#isUpdating = isUpdating;
  }

  meet(row: TaskRow, node: Node | undefined): void {
    const rules = this.#rules;
    if (row.desiredState >= TaskState.REMOVE) return;
    const slot = slotOf(row, rules);
    const isStale = rules.isJob && !rules.isFresh(row, node);
    if (typeof slot === 'number' && !isStale) this.held.add(slot);
    if (isStale || this.#isUpdating || rules.isHalted) this.#unsure.add(slot);
    else if (!isWanted(row)) this.#past.add(slot);
    else if (!this.#isGood(row, node) || !this.#good.add(slot)) this.#unsure.add(slot);
  }

  #isGood(row: TaskRow, node: Node | undefined): boolean {
    const rules = this.#rules;
    if (rules.isJob) return row.state === TaskState.COMPLETE;
    if (row.desiredState !== rules.goal || hasEnded(row) || isPreassigned(row)) return false;
    if (row.nodeId !== '' && isLost(node)) return false;
    if (rules.isGlobal && (rules.isStopped || gateOf(node, rules) === 'closed')) return false;
    return rules.isFresh(row, node);
  }

  /**
   * The slots that need reconciling, once all tasks have been visited.
   *
   * @param nodeIds all nodes; for a global service, a node without a task is a slot too
   */
  unsure(nodeIds: Iterable<string>): Iterable<SlotKey> {
    for (const slot of this.#past) if (!this.#good.has(slot)) this.#unsure.add(slot);
    if (this.#rules.isGlobal) {
      for (const nodeId of nodeIds) if (!this.#good.has(nodeId)) this.#unsure.add(nodeId);
    }
    return this.#unsure;
  }
}
