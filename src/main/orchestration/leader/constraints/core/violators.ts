/** Finds the tasks that no longer fit a node. */
import type { Node } from '../../../../../shared/wire/gen/objects.ts';
import type { GenericResource, Resources } from '../../../../../shared/wire/gen/types.ts';
import { TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../../cluster/store/view.ts';

/** The total of each resource kind. A named resource counts as one. */
function amounts(resources: readonly GenericResource[]): Map<string, number> {
  const out = new Map<string, number>();
  for (const { resource } of resources) {
    if (resource === undefined) continue;
    const { kind } = resource.value;
    const amount = resource.case === 'discreteResourceSpec' ? resource.value.value : 1;
    out.set(kind, (out.get(kind) ?? 0) + amount);
  }
  return out;
}

/** The named resources, as `gpu/UUID`. */
const namedIn = (resources: readonly GenericResource[]): string[] =>
  resources.flatMap(({ resource }) =>
    resource?.case === 'namedResourceSpec'
      ? [`${resource.value.kind}/${resource.value.value}`]
      : [],
  );

/** A node's remaining resources, as its tasks are subtracted. */
class Remaining {
  #nanoCpus: number;
  #memoryBytes: number;
  readonly #generic: Map<string, number>;
  readonly #named: ReadonlySet<string>;

  constructor(total: Resources | undefined) {
    this.#nanoCpus = total?.nanoCpus ?? 0;
    this.#memoryBytes = total?.memoryBytes ?? 0;
    this.#generic = amounts(total?.generic ?? []);
    this.#named = new Set(namedIn(total?.generic ?? []));
  }

  /** Subtracts a task's reservations; false if they do not fit. */
  take(row: TaskRow): boolean {
    const reserved = row.shared().spec.resources?.reservations;
    if (reserved === undefined) return true;
    if (reserved.memoryBytes > this.#memoryBytes || reserved.nanoCpus > this.#nanoCpus)
      return false;
    for (const [kind, amount] of amounts(reserved.generic)) {
      if ((this.#generic.get(kind) ?? 0) < amount) return false;
    }
    if (reserved.generic.length > 0 && !this.#offersWhatIsHeldBy(row)) return false;
    this.#memoryBytes -= reserved.memoryBytes;
    this.#nanoCpus -= reserved.nanoCpus;
    for (const [kind, amount] of amounts(reserved.generic)) {
      this.#generic.set(kind, (this.#generic.get(kind) ?? 0) - amount);
    }
    return true;
  }

  /** The node must offer the task's own devices, not just others of the same kind. */
  #offersWhatIsHeldBy(row: TaskRow): boolean {
    const held = namedIn(row.toTask().assignedGenericResources);
    return held.every((name) => this.#named.has(name));
  }
}

const isBound = (row: TaskRow): boolean =>
  row.desiredState >= TaskState.ASSIGNED &&
  row.desiredState <= TaskState.COMPLETE &&
  row.state >= TaskState.ASSIGNED &&
  row.state < TaskState.COMPLETE;

/** Whether the node has the resources for one more task beside these. */
export function hasRoom(node: Node | undefined, rows: readonly TaskRow[], next: TaskRow): boolean {
  const remaining = new Remaining(node?.description?.resources);
  return [...rows.filter(isBound), next].every((row) => remaining.take(row));
}

/**
 * IDs of the tasks that violate their constraints or exceed the node's resources.
 *
 * @param matches whether the node meets the task's current constraints
 */
export function violators(
  node: Node,
  rows: readonly TaskRow[],
  matches: (row: TaskRow) => boolean,
): string[] {
  const remaining = new Remaining(node.description?.resources);
  const out: string[] = [];
  for (const row of rows) {
    if (!isBound(row)) continue;
    if (!matches(row) || !remaining.take(row)) out.push(row.id);
  }
  return out;
}
