/**
 * Reserves nodes for *drafts*: tasks that are not stored yet, and will be created with their node.
 * The placement thread treats them like any pending task.
 */
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import { hasHold } from '../../../workloads/volumes/backups/held-services.ts';
import { concernsPlacement } from '../constraints/constraints.ts';
import { type Draft, DraftWaits, type NodeReservation, type TaskModel } from '../mirror/drafts.ts';
import type { WaitingTasks } from '../volumes/waiting-tasks.ts';
import type { LeavingTasks } from './leaving-tasks.ts';
import type { PlacementMirror } from './mirror.ts';
import { needsOf, type TaskNetworks } from './task-networks.ts';
import type { PlacementVerdicts } from './verdicts.ts';

type Parts = {
  readonly store: Store;
  readonly mirror: PlacementMirror;
  readonly leaving: LeavingTasks;
  readonly networks: TaskNetworks;
  readonly withVolumes: WaitingTasks;
  readonly verdicts: PlacementVerdicts;
  readonly enqueue: () => void;
};

export class PlacementDrafts {
  readonly waits = new DraftWaits();
  readonly #parts: Parts;
  /** For each open reservation, the IDs of the nodes that have changed since it began. */
  readonly #changedNodes = new Set<Set<string>>();
  /**
   * A cache of the nodes that passed `#isAsKnown`, and the versions of the node table that it is
   * valid for.
   */
  #known = { head: {}, committed: {}, ids: new Set<string>() };

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  noteNode(old: Node, node: Node): void {
    if (this.#changedNodes.size === 0 || !concernsPlacement(old, node)) return;
    for (const ids of this.#changedNodes) ids.add(node.id);
  }

  canReserve(model: TaskModel): boolean {
    const { mirror, withVolumes } = this.#parts;
    const generic = model.shared().spec.resources?.reservations?.generic ?? [];
    if (generic.length > 0 || mirror.hasFailedStarts(model.serviceId)) return false;
    return !withVolumes.mayBePinned(model);
  }

  reserve(model: TaskModel): NodeReservation {
    const { mirror, leaving, networks, withVolumes, enqueue } = this.#parts;
    const needs = needsOf(model);
    const changedNodes = new Set<string>();
    this.#changedNodes.add(changedNodes);
    let lastId = '';
    return {
      isLost: this.waits.watchThread(),
      add: (drafts) => {
        leaving.addDrafts(model, drafts);
        mirror.addDrafts(model, networks.rulesFor(needs), drafts);
        lastId = drafts.at(-1)?.id ?? lastId;
        enqueue();
      },
      answered: () => this.waits.wait(() => !mirror.isUnsentDraft(lastId)),
      claim: (head, drafts) => {
        // The image may have turned out to have volumes, and a restored cluster prefers a task's last node.
        if (withVolumes.mayBePinned(model) || hasHold(head, model.serviceId)) return [];
        const known = this.#knownNodes(head);
        return drafts.filter(({ id, nodeId }) => {
          if (changedNodes.has(nodeId)) return false;
          if (!known.has(nodeId) && !this.#isAsKnown(head, nodeId)) return false;
          known.add(nodeId);
          return networks.claimDraft(id, needs, nodeId);
        });
      },
      end: (unused) => {
        this.#changedNodes.delete(changedNodes);
        for (const draft of unused) leaving.endDraft(model.serviceId, draft);
        this.#release(unused);
      },
    };
  }

  /** Returns the cached nodes that passed `#isAsKnown`. A change to any node empties the cache. */
  #knownNodes({ nodes: { edition: head } }: View): Set<string> {
    const committed = this.#parts.store.view((view) => view.nodes.edition);
    if (this.#known.head !== head || this.#known.committed !== committed)
      this.#known = { head, committed, ids: new Set() };
    return this.#known.ids;
  }

  /**
   * Whether the node is available when uncommitted writes are counted (`head`), and none of those
   * writes changes what the placement thread was told about it.
   */
  #isAsKnown(head: View, nodeId: string): boolean {
    const { store, mirror, verdicts } = this.#parts;
    const number = mirror.nodes.numberOf(nodeId);
    if (number === undefined || !verdicts.isAvailable(head, number, nodeId)) return false;
    const [known, node] = [store.view((view) => view.nodes.get(nodeId)), head.nodes.get(nodeId)];
    return known !== undefined && node !== undefined && !concernsPlacement(known, node);
  }

  #release(drafts: readonly Draft[]): void {
    const { mirror, networks, enqueue } = this.#parts;
    for (const { id } of drafts) if (mirror.dropDraft(id)) networks.dropDraft(id);
    if (drafts.length > 0) enqueue();
  }
}
