/** Chooses the slots to remove when a service is scaled down. */
import {
  constraintSubject,
  matchesConstraints,
} from '../../../../../shared/model/placement/constraints.ts';
import {
  type Preference,
  preferenceOf,
} from '../../../../../shared/model/placement/preferences.ts';
import { isWanted } from '../../../../../shared/model/states.ts';
import type { Node, Service } from '../../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../../cluster/store/view.ts';

/** The facts by which a slot is ranked. */
type SlotSummary = {
  readonly slot: number;
  tasks: number;
  isWanted: boolean;
  runs: boolean;
  nodeId: string;
};

/**
 * Sorts running slots first, then those with a task that is meant to run, then those that have
 * ended permanently.
 */
const byLife = (a: SlotSummary, b: SlotSummary): number =>
  Number(b.runs) - Number(a.runs) || Number(b.isWanted) - Number(a.isWanted);

const isSettled = ({ tasks, nodeId }: SlotSummary): boolean => tasks === 1 && nodeId !== '';

export class Standings {
  readonly #slots = new Map<number, SlotSummary>();
  readonly #preferences: readonly Preference[];

  constructor({ spec }: Service) {
    this.#preferences = (spec.task.placement?.preferences ?? []).flatMap(
      ({ preference }) => preferenceOf(preference?.value.spreadDescriptor ?? '') ?? [],
    );
  }

  meet(row: TaskRow): void {
    if (row.desiredState >= TaskState.REMOVE) return;
    const counts = isWanted(row);
    const known = this.#slots.get(row.slot);
    if (known !== undefined && known.isWanted && !counts) return;
    const runs = counts && row.state === TaskState.RUNNING;
    if (known === undefined || (counts && !known.isWanted)) {
      const { slot, nodeId } = row;
      this.#slots.set(slot, { slot, tasks: 1, isWanted: counts, runs, nodeId });
      return;
    }
    known.tasks += 1;
    known.runs ||= runs;
  }

  /**
   * Returns the slots to remove so that `replicas` remain. Slots are kept in this order:
   *
   * 1. Slots in `holders`, which hold a volume.
   * 2. Running slots.
   * 3. Slots with one placed task, before those that are mid-update or have no node.
   * 4. Slots on nodes that match the service's affinities.
   * 5. Slots on nodes with the fewest of the service's tasks, or with the most under `pack`.
   * 6. Lower slot numbers.
   */
  surplus(
    replicas: number,
    nodeOf: (id: string) => Node | undefined,
    holders: ReadonlySet<number> = new Set(),
  ): number[] {
    const slots = [...this.#slots.values()].toSorted((a, b) => byLife(a, b) || a.slot - b.slot);
    const onNodes = Map.groupBy(slots.filter(isSettled), ({ nodeId }) => nodeId);
    const packs = this.#preferences.some(({ by }) => by === 'pack');
    const ranked = [...onNodes].flatMap(([nodeId, onNode], at) => {
      const dislike = this.#dislike(nodeOf(nodeId));
      // With `pack`, if several nodes have equally many tasks, empty one completely before the next
      // loses any.
      const packed = at - onNode.length * onNodes.size;
      return onNode.map((summary, copy) => ({ summary, dislike, rank: packs ? packed : copy }));
    });
    const LAST = Number.MAX_SAFE_INTEGER;
    for (const summary of slots) {
      if (!isSettled(summary)) ranked.push({ summary, dislike: LAST, rank: LAST });
    }
    return ranked
      .toSorted(
        (a, b) =>
          Number(holders.has(b.summary.slot)) - Number(holders.has(a.summary.slot)) ||
          byLife(a.summary, b.summary) ||
          a.dislike - b.dislike ||
          a.rank - b.rank ||
          a.summary.slot - b.summary.slot,
      )
      .slice(replicas)
      .map(({ summary }) => summary.slot);
  }

  /** A penalty for the affinities that the node fails. An earlier one outweighs all later ones. */
  #dislike(node: Node | undefined): number {
    let dislike = 0;
    for (const preference of this.#preferences) {
      if (preference.by !== 'affinity') continue;
      const meets =
        node !== undefined && matchesConstraints([preference.constraint], constraintSubject(node));
      dislike = 2 * dislike + Number(!meets);
    }
    return dislike;
  }
}
