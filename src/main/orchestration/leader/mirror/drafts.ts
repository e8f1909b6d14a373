/**
 * A draft is a task that does not exist yet. The placement and allocator threads treat it like any
 * other task, so it can be created with its node and addresses (SVC82 to SVC86).
 */
import type { NetworkAttachment, Service, Task } from '../../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';

/** The parts of a task that decide where it may run. The drafts of a service share one. */
export type TaskModel = Pick<
  TaskRow,
  'serviceId' | 'specVersion' | 'allocated' | 'shared' | 'endpoint' | 'toTask'
>;

/** `addresses[i]` has the addresses on `networkIds[i]`, joined with commas. */
export type Grant = {
  readonly networkIds: readonly string[];
  readonly addresses: readonly string[];
};

export type Draft = {
  readonly id: string;
  readonly slot: number;
  /** Set by placement; empty until then. */
  nodeId: string;
  /** Set by allocation, once the addresses are free on the head. */
  grant: Grant | undefined;
};

/** What one thread holds for some drafts of one service. */
export type Reservation = {
  /**
   * Whether the thread has been replaced. Its answers stay valid, because the next thread decides
   * nothing until their drafts are committed or released.
   */
  readonly isLost: () => boolean;
  readonly add: (drafts: readonly Draft[]) => void;
  /**
   * Resolves when the thread has answered, or has been replaced. Call it in the same turn as the last
   * `add`.
   */
  readonly answered: () => Promise<void>;
  /** Ends the reservation. `unused` are the drafts that did not become tasks. */
  readonly end: (unused: readonly Draft[]) => void;
};

export type NodeReservation = Reservation & {
  /** Validates the drafts' nodes against the head, and returns the drafts that may be created now. */
  readonly claim: (head: View, drafts: readonly Draft[]) => readonly Draft[];
};

export type AddressReservation = Reservation & {
  /** The allocated fields of a task on these networks, without its addresses. */
  readonly fieldsOf: (
    head: View,
    networkIds: readonly string[],
  ) => Pick<Task, 'networks' | 'endpoint'>;
};

/** The placement and allocation controllers, as the services controller uses them. */
export type Reservers = {
  readonly placement: {
    /** False if such tasks must exist before they are placed. */
    readonly canReserve: (model: TaskModel) => boolean;
    readonly reserve: (model: TaskModel) => NodeReservation;
  };
  readonly allocation: {
    /** The attachments that the service's tasks will have besides the ingress network, without addresses. */
    readonly networksOf: (head: View, service: Service) => readonly NetworkAttachment[];
    readonly reserve: (service: Service) => AddressReservation;
  };
};

type Wait = { readonly isSent: () => boolean; readonly resolve: () => void; turn: number };

/** The reservations that wait for a thread to acknowledge the turn with their last draft. */
export class DraftWaits {
  readonly #waits = new Set<Wait>();
  #generation = 0;

  get isEmpty(): boolean {
    return this.#waits.size === 0;
  }

  /** Returns a test for whether the current thread has been replaced. */
  watchThread(): () => boolean {
    const generation = this.#generation;
    return () => generation !== this.#generation;
  }

  wait(isSent: () => boolean): Promise<void> {
    return new Promise((resolve) => void this.#waits.add({ isSent, resolve, turn: Infinity }));
  }

  /** Called when a `turn` message has been sent. */
  sent(turn: number): void {
    for (const wait of this.#waits) if (wait.turn === Infinity && wait.isSent()) wait.turn = turn;
  }

  /** Called when the thread's answers up to this turn are in the drafts. */
  turned(turn: number): void {
    for (const wait of this.#waits) {
      if (wait.turn > turn) continue;
      this.#waits.delete(wait);
      wait.resolve();
    }
  }

  threadReplaced(): void {
    this.#generation += 1;
    this.turned(Infinity);
  }
}
