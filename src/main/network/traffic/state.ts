/** What the mesh and edge threads have been sent, kept for a new thread, a new process or a returning daemon. */
import type { EdgeThreadData, ToEdge } from '../../../shared/lanes/edge.ts';
import type { OpenTask, ToMesh } from '../../../shared/lanes/mesh.ts';
import { mergeBackends } from '../../../shared/model/routes/edge-backends.ts';
import { MachineTable } from '../../../shared/model/networks/machine-table.ts';
import type { Bridge, NamedTask } from '../../../shared/model/networks/named-tasks.ts';
import { RouteTable } from '../../../shared/model/routes/route-table.ts';
import { EdgeBackends, EdgeUpdate } from '../../../shared/wire/gen/edge.ts';
import { NetworkChanges, RouteChanges } from '../../../shared/wire/gen/routes.ts';

/** A change of what the threads serve. */
export type Change =
  | Exclude<ToMesh, { t: 'call' | 'suspect' | 'busy' | 'stopping' | 'takeOver' | 'retire' }>
  | Extract<ToEdge, { t: 'known' | 'update' }>
  /** Starts the edge thread, unless it runs. */
  | { readonly t: 'edge'; readonly data: EdgeThreadData }
  /** A `bridge` call to repeat for each new mesh thread. */
  | { readonly t: 'bridge'; readonly bridge: Bridge };

type Kind = Change['t'];
type Merge = (messages: readonly Uint8Array[]) => Uint8Array;

/** A table's messages are merged when their size exceeds this multiple of the largest, plus a constant. */
const MERGE_ABOVE = { factor: 4, bytes: 64 << 10 } as const;

const mergeRoutes: Merge = (messages) => {
  const table = new RouteTable();
  for (const message of messages) table.merge(RouteChanges.decode(message));
  return table.complete();
};

const mergeNetworks: Merge = (messages) => {
  const table = new MachineTable();
  for (const message of messages) table.merge(NetworkChanges.decode(message));
  return table.complete();
};

const mergeUpdates: Merge = (messages) => {
  const updates = messages.map((message) => EdgeUpdate.decode(message));
  return EdgeUpdate.encode({
    table: updates.findLast(({ table }) => table !== undefined)?.table,
    certificates: updates.findLast(({ certificates }) => certificates !== undefined)?.certificates,
    backends: updates.reduce((all, update) => mergeBackends(all, update), EdgeBackends.create({})),
    backendChanges: undefined,
    certificateChanges: undefined,
  });
};

/** A table that is rarely read, and so is kept as its encoded messages. The first must be complete. */
class EncodedTable {
  readonly #merge: Merge;
  #messages: Uint8Array[] = [];
  #bytes = 0;
  #largest = 0;

  constructor(merge: Merge) {
    this.#merge = merge;
  }

  add(message: Uint8Array): void {
    // A view would keep its whole buffer in memory.
    this.#messages.push(new Uint8Array(message));
    this.#bytes += message.length + 1;
    this.#largest = Math.max(this.#largest, message.length);
    if (this.#bytes > MERGE_ABOVE.factor * this.#largest + MERGE_ABOVE.bytes) this.complete();
  }

  complete(): Uint8Array {
    const only = this.#messages.length === 1 ? this.#messages[0] : undefined;
    const complete = only ?? this.#merge(this.#messages);
    this.#messages = [complete];
    this.#bytes = this.#largest = complete.length;
    return complete;
  }
}

const isTable = (change: Change) =>
  change.t === 'routes' || change.t === 'networks' || change.t === 'update';

export class TrafficState {
  readonly open = new Map<string, OpenTask>();
  readonly named = new Map<string, NamedTask>();
  readonly bridges = new Map<string, Bridge>();
  readonly #unwanted = new Set<string>();
  /** The last change of each other kind, in the order in which the kinds first came. */
  readonly #latest = new Map<Kind, Change>();
  readonly #tables = {
    routes: new EncodedTable(mergeRoutes),
    networks: new EncodedTable(mergeNetworks),
    update: new EncodedTable(mergeUpdates),
  };

  record(change: Change): void {
    if (change.t === 'open') for (const task of change.tasks) this.open.set(task.taskId, task);
    else if (change.t === 'names')
      for (const task of change.tasks) this.named.set(task.taskId, task);
    else if (change.t === 'bridge') this.bridges.set(change.bridge.networkId, change.bridge);
    else if (change.t === 'gone') this.#forget(change.taskIds);
    else if (change.t === 'unwanted') for (const id of change.taskIds) this.#unwanted.add(id);
    else this.#latest.set(change.t, change);
    if (isTable(change)) this.#tables[change.t].add(change.message);
  }

  has(kind: Kind): boolean {
    return this.#latest.has(kind);
  }

  /** For a table, its complete message. */
  latest<K extends Kind>(kind: K): Extract<Change, { t: K }> | undefined {
    const last = this.#latest.get(kind);
    const change =
      last && isTable(last) ? { ...last, message: this.#tables[last.t].complete() } : last;
    // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- each change is stored under its kind
    return change as Extract<Change, { t: K }> | undefined;
  }

  /** The networks on which this node has tasks. */
  networkIds(): ReadonlySet<string> {
    const places = this.named.values().flatMap((task) => task.places);
    return new Set(places.map(({ networkId }) => networkId));
  }

  /** The changes that lead to this state. */
  snapshot(): Change[] {
    const used = this.networkIds();
    for (const id of this.bridges.keys()) if (!used.has(id)) this.bridges.delete(id);
    const kinds = [...this.#latest.keys()].filter((kind) => kind !== 'restoredGates');
    const restored = this.latest('restoredGates')?.gates ?? [];
    const gates = restored.filter(({ networkId }) => used.has(networkId));
    return [
      ...kinds.flatMap((kind) => this.latest(kind) ?? []),
      ...(this.#unwanted.size > 0
        ? [{ t: 'unwanted', taskIds: [...this.#unwanted] } as const]
        : []),
      { t: 'open', tasks: [...this.open.values()] },
      { t: 'names', tasks: [...this.named.values()] },
      ...(gates.length > 0 ? [{ t: 'restoredGates', gates } as const] : []),
      ...this.bridges.values().map((bridge) => ({ t: 'bridge', bridge }) as const),
    ];
  }

  #forget(taskIds: readonly string[]): void {
    for (const id of taskIds) {
      this.open.delete(id);
      this.named.delete(id);
      this.#unwanted.delete(id);
    }
  }
}
