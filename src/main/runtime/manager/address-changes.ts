/**
 * Managers that have moved to other addresses, and the workers that have not heard of it. Once all others
 * have moved, this manager is the only one that those workers can find (NODE23).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { NODE_MESSAGE } from '../../../shared/model/nodes/node-status.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import type { Log } from '../../log.ts';

/** A worker that runs has asked by then, though it pauses for up to 8 s after each address that it tries. */
const RECEIVED_AFTER_MS = 30_000;
const POLL_PERIOD_MS = 100;
/** The answer to a worker that has just registered may still be on its way through this manager. */
const DELIVERY_MS = 500;

type Member = { readonly nodeId: string; readonly addr: string };

/** When a member's address changed, by the clock and in the log. */
type Move = { readonly atMs: number; readonly index: number };

export type AddressChangesOptions = {
  /** This manager's. */
  readonly nodeId: string;
  /** The members as the log has them, which is what workers are told. */
  readonly logged: () => readonly Member[];
  /** The same, where they have said that they are. */
  readonly known: () => readonly Member[];
  readonly nodes: () => readonly Node[];
  readonly appliedIndex: () => number;
  /** Undefined where this manager does not lead. */
  readonly hasSession: (nodeId: string) => boolean | undefined;
  readonly nowMs: () => number;
  readonly log: Log;
};

const addressesOf = (members: readonly Member[]): ReadonlyMap<string, string> =>
  new Map(members.map(({ nodeId, addr }) => [nodeId, addr]));

export class AddressChanges {
  readonly #options: AddressChangesOptions;
  #addresses: ReadonlyMap<string, string>;
  /** Where they were when this manager started: a newcomer hears of old moves that end there. */
  readonly #atStart: ReadonlyMap<string, string>;
  readonly #addressChanges = new Map<string, Move>();

  constructor(options: AddressChangesOptions) {
    this.#options = options;
    this.#atStart = addressesOf(options.known());
    this.#addresses = addressesOf(options.logged());
  }

  membersChanged(): void {
    const { logged, nowMs, appliedIndex } = this.#options;
    const before = this.#addresses;
    this.#addresses = addressesOf(logged());
    for (const [nodeId, old] of before) {
      const addr = this.#addresses.get(nodeId);
      if (addr === undefined) this.#addressChanges.delete(nodeId);
      else if (addr !== old)
        this.#addressChanges.set(nodeId, { atMs: nowMs(), index: appliedIndex() });
    }
  }

  /** Ids of the workers that may know the address of no manager but this one. */
  uninformed(): string[] {
    const { nodes, hasSession } = this.#options;
    const first = this.#allMovedSince();
    if (first === undefined) return [];
    // Another leader has just moved, so its term is new: who is ready since then has registered with it.
    const hasReceived = ({ id, status, meta }: Node): boolean =>
      hasSession(id) ?? (status.state === NodeStatusState.READY && meta.version.index > first);
    // One that was missed only since then may be pausing between two attempts.
    const isExcused = ({ status, meta }: Node): boolean =>
      status.state === NodeStatusState.DOWN &&
      (meta.version.index <= first || status.message === NODE_MESSAGE.departed);
    return nodes()
      .filter((node) => !this.#addresses.has(node.id) && !isExcused(node))
      .filter((node) => first === Infinity || !hasReceived(node))
      .map(({ id }) => id);
  }

  /** The index of the first of their moves, if all others have moved recently. */
  #allMovedSince(): number | undefined {
    const { nodeId: self, known } = this.#options;
    const others = known().filter(({ nodeId }) => nodeId !== self);
    const indices = others.flatMap((member) => this.#movedAt(member) ?? []);
    return others.length > 0 && indices.length === others.length ? Math.min(...indices) : undefined;
  }

  /** The index of a member's recent move; Infinity while the log does not have it yet. */
  #movedAt({ nodeId, addr }: Member): number | undefined {
    if (addr === this.#atStart.get(nodeId)) return undefined;
    if (addr !== (this.#addresses.get(nodeId) ?? addr)) return Infinity;
    const move = this.#addressChanges.get(nodeId);
    const isRecent = move !== undefined && this.#options.nowMs() - move.atMs < RECEIVED_AFTER_MS;
    return isRecent ? move.index : undefined;
  }

  /** Resolves when no worker depends on this manager's address, or in time. */
  async observed(): Promise<void> {
    if (this.#allMovedSince() === undefined) return;
    const text = 'waiting for workers to receive the new manager addresses before stopping';
    this.#options.log.info({ workers: this.uninformed().length }, text);
    const deadline = AbortSignal.timeout(RECEIVED_AFTER_MS);
    while (!deadline.aborted && this.uninformed().length > 0) await sleep(POLL_PERIOD_MS);
    await sleep(DELIVERY_MS);
  }
}
