/**
 * *Early placement* creates tasks that already have their node and addresses (SVC82 to SVC86). That
 * saves two of a task's four writes, and lets each node get its tasks in one message.
 *
 * Slots are filled in batches, called *waves*. Each slot gets a *draft*: a task that is not stored
 * yet. A wave's drafts go to the placement thread and the allocator thread in parallel. When both
 * have answered, the drafts are stored as tasks, node by node. Slots whose draft got no node or
 * address are returned to the caller.
 */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import {
  ASSIGNED_MESSAGE,
  plainEndpointOf,
  wantsNothing,
} from '../../../../shared/model/networks/allocation.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { type Service, Task } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import type { Enqueue, Leading } from '../../../cluster/store/controller.ts';
import type { NewTask, Transaction } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import type {
  AddressReservation,
  Draft,
  NodeReservation,
  Reservation,
  Reservers,
  TaskModel,
} from '../mirror/drafts.ts';
import { addressesIn } from '../allocation/facts.ts';
import type { Part } from '../rows.ts';
import { taskName, tasksPerWrite } from './batch.ts';
import { taskTemplate } from './core/task-template.ts';
import { DRAFTS_KEY } from './keys.ts';
import { WaveQueue } from './wave-queue.ts';

export const DRAFTS = {
  /** How many drafts (tasks that are not stored yet) are made before yielding to the event loop. */
  atOnce: 1000,
  perWave: 20_000,
  /**
   * A batch of at most this many new tasks is placed at once, without queueing behind larger ones.
   */
  few: 10,
  /**
   * The backpressure limit for batches with more than `few` tasks. Such a batch does not begin
   * while other batches are placing this many tasks. It also pauses its writes while this many new
   * tasks await their raft commit.
   */
  max: 4000,
  /** How long a batch of new tasks waits for its nodes and addresses. */
  timeoutMs: 2000,
  /** After such a timeout, tasks are created without a node for this long. */
  pauseMs: 10_000,
};

export type EarlyOptions = Reservers & { readonly limits?: typeof DRAFTS };

export type Fill = {
  readonly service: Service;
  /** The desired state of a task that is created now. */
  readonly desired: () => TaskState;
  /** Whether the service's spec is unchanged since the request. */
  readonly isCurrent: () => boolean;
  readonly enqueue: Enqueue;
  /**
   * The labels of a task that is created in the slot now; undefined if the slot no longer needs
   * one.
   */
  readonly labelsOf: (slot: number) => Record<string, string> | undefined;
};

type Wave = Fill & {
  readonly nodes: NodeReservation;
  /**
   * Reserves network addresses for the batch's tasks. Undefined if the service has no networks or
   * ingress ports.
   */
  readonly addresses: AddressReservation | undefined;
  readonly reservations: readonly Reservation[];
  readonly drafts: Draft[];
  /** The planned tasks (`drafts`) that were sent to the store, grouped by write. */
  readonly written: (readonly Draft[])[];
};

type Deadline = { readonly atMs: number; readonly expire: () => void };

export class EarlyPlacement {
  readonly #leading: Leading;
  readonly #reservers: Reservers;
  readonly #limits: typeof DRAFTS;
  readonly #deadlines = new Set<Deadline>();
  readonly #queue: WaveQueue;
  #pausedUntilMs = 0;

  constructor(leading: Leading, { limits = DRAFTS, ...reservers }: EarlyOptions) {
    this.#leading = leading;
    this.#reservers = reservers;
    this.#limits = limits;
    this.#queue = new WaveQueue(limits.max);
  }

  /** Whether the service's tasks may be placed before they are created. */
  accepts(service: Service): boolean {
    const fill = { service, desired: () => TaskState.READY };
    return this.#mayDraft(this.#leading.store.head((head) => this.#modelOf(head, fill)));
  }

  #mayDraft(model: TaskModel): boolean {
    return this.#nowMs >= this.#pausedUntilMs && this.#reservers.placement.canReserve(model);
  }

  /** Creates placed tasks in these slots, batch by batch. @returns the slots that got no task */
  *place(fill: Fill, all: Iterable<number>): Part<Iterable<number>> {
    const { perWave, few } = this.#limits;
    const rest = Iterator.from(all);
    for (;;) {
      const slots = takeFrom(rest, perWave);
      if (slots.length === 0) return rest;
      const wave = this.#placeWave(fill, slots);
      const left = yield* slots.length <= few ? wave : this.#queue.inTurn(slots.length, wave);
      if (!fill.isCurrent()) return [];
      if (left.length > 0) return chain(left, rest);
    }
  }

  /**
   * Creates one batch of tasks with their nodes. Until the timeout, it retries the slots that got
   * no task, provided that most slots did get one, or the placement or allocator thread was
   * restarted.
   *
   * @returns the slots that got no task
   */
  *#placeWave(fill: Fill, all: readonly number[]): Part<readonly number[]> {
    const deadlineMs = this.#nowMs + this.#limits.timeoutMs;
    let slots = all;
    while (slots.length > 0 && fill.isCurrent()) {
      const wave = this.#begin(fill);
      if (wave === undefined) break;
      const asked = slots.length;
      slots = yield* this.#run(wave, slots, deadlineMs);
      const mayRetry =
        (hasLostReservation(wave) || slots.length < asked / 2) && this.#nowMs < deadlineMs;
      if (!mayRetry) break;
    }
    return slots;
  }

  /** Ends the overdue waits for nodes and addresses. Returns the time of the next timeout. */
  expire(): number | undefined {
    let nextMs = Infinity;
    for (const { atMs, expire } of this.#deadlines) {
      if (atMs <= this.#nowMs) expire();
      else nextMs = Math.min(nextMs, atMs);
    }
    return nextMs === Infinity ? undefined : nextMs;
  }

  get #nowMs(): number {
    return this.#leading.env.nowMs();
  }

  #begin(fill: Fill): Wave | undefined {
    const model = this.#leading.store.head((head) => this.#modelOf(head, fill));
    if (!this.#mayDraft(model)) return undefined;
    const { placement, allocation } = this.#reservers;
    const nodes = placement.reserve(model);
    const addresses = wantsNothing(fill.service) ? undefined : allocation.reserve(fill.service);
    const reservations = addresses === undefined ? [nodes] : [nodes, addresses];
    return { ...fill, nodes, addresses, reservations, drafts: [], written: [] };
  }

  #modelOf(head: View, fill: Pick<Fill, 'service' | 'desired'>): TaskModel {
    const { service } = fill;
    const task = Task.create({
      ...this.#templateOf(head, fill),
      networks: this.#reservers.allocation.networksOf(head, service),
      // Placement needs only the host ports, which allocation does not change.
      endpoint: plainEndpointOf(service.spec),
    });
    return {
      serviceId: service.id,
      specVersion: service.specVersion?.index ?? -1,
      allocated: true,
      shared: () => task,
      endpoint: () => task.endpoint,
      toTask: () => task,
    };
  }

  #templateOf(head: View, { service, desired }: Pick<Fill, 'service' | 'desired'>): Init<Task> {
    const [cluster] = head.clusters.all();
    const timestamp = timestampOf(this.#nowMs);
    const status = { state: TaskState.ASSIGNED, message: ASSIGNED_MESSAGE, timestamp };
    return { ...taskTemplate(service, cluster, desired(), timestamp), status };
  }

  /**
   * Plans a task for each slot, waits for the tasks' nodes and addresses, and stores the tasks.
   *
   * @returns the slots that got no task
   */
  *#run(wave: Wave, slots: readonly number[], deadlineMs: number): Part<number[]> {
    const { env } = this.#leading;
    const { atOnce } = this.#limits;
    let unused: readonly Draft[];
    try {
      for (let at = 0; at < slots.length; at += atOnce) {
        if (at > 0) yield undefined;
        if (hasLostReservation(wave) || !wave.isCurrent()) break;
        const drafts = slots
          .slice(at, at + atOnce)
          .map((slot): Draft => ({ id: env.newId(), slot, nodeId: '', grant: undefined }));
        wave.drafts.push(...drafts);
        for (const reservation of wave.reservations) reservation.add(drafts);
      }
      if (wave.isCurrent()) yield* this.#await(wave, deadlineMs);
      yield* this.#write(wave);
    } finally {
      // Release the unused reservations, also after a failed write or the loss of leadership.
      unused = this.#unusedOf(wave);
      for (const reservation of wave.reservations) reservation.end(unused);
    }
    return [...unused.map(({ slot }) => slot), ...slots.slice(wave.drafts.length)];
  }

  *#await({ service, reservations, enqueue }: Wave, atMs: number): Part {
    const { promise, resolve } = Promise.withResolvers<unknown>();
    const expire = (): void => {
      const fields = { service: service.id };
      if (this.#nowMs >= this.#pausedUntilMs)
        this.#leading.log.info(fields, 'placement or allocation is slow; creating unplaced tasks');
      this.#pausedUntilMs = this.#nowMs + this.#limits.pauseMs;
      resolve(undefined);
    };
    const deadline = { atMs, expire };
    const asked = reservations.filter((reservation) => !reservation.isLost());
    void Promise.all(asked.map((reservation) => reservation.answered())).then(resolve);
    this.#deadlines.add(deadline);
    enqueue(DRAFTS_KEY, atMs);
    try {
      yield promise.then(() => this.#deadlines.delete(deadline));
    } finally {
      this.#deadlines.delete(deadline);
    }
  }

  /** Stores the planned tasks that got a node and addresses, node by node. */
  *#write(wave: Wave): Part {
    const { addresses } = wave;
    const networkIds = wave.drafts.find(({ grant }) => grant !== undefined)?.grant?.networkIds;
    // Tasks of one batch have different networks only if the ingress network was replaced between
    // two of the allocator's answers.
    const isAllocated = ({ grant }: Draft): boolean =>
      addresses === undefined || (grant !== undefined && deepEqual(grant.networkIds, networkIds));
    const usable = wave.drafts.filter((draft) => draft.nodeId !== '' && isAllocated(draft));
    const ordered = [...Map.groupBy(usable, ({ nodeId }) => nodeId).values()].flat();
    const templateOf = (head: View): Task =>
      Task.create({
        ...this.#templateOf(head, wave),
        ...addresses?.fieldsOf(head, networkIds ?? []),
      });
    let perWrite: number | undefined;
    for (let at = 0; at < ordered.length && wave.isCurrent(); at += perWrite ?? 1) {
      while (ordered.length > this.#limits.few && this.#isLogBehind()) {
        yield* this.#untilCommit();
        if (!wave.isCurrent()) return;
      }
      yield (tx) => {
        const template = templateOf(tx);
        perWrite ??= ordered.length === 1 ? 1 : tasksPerWrite(Task.encode(template).length);
        for (const { labels, drafts } of byLabels(wave, ordered.slice(at, at + perWrite)))
          create(
            tx,
            wave,
            { ...template, annotations: { ...template.annotations, labels } },
            drafts,
          );
      };
    }
  }

  /** Whether so many new tasks are uncommitted that another service's write would wait long. */
  #isLogBehind(): boolean {
    const { store } = this.#leading;
    return store.head(taskCount) - store.view(taskCount) >= this.#limits.max;
  }

  /** Waits for the next commit. Fails if the writes in flight are aborted instead. */
  *#untilCommit(): Part {
    const { store } = this.#leading;
    const { promise, resolve } = Promise.withResolvers<unknown>();
    const unwatch = store.watch(resolve);
    try {
      yield Promise.race([promise, store.settled()]);
    } finally {
      unwatch();
    }
  }

  /**
   * The planned tasks that were not stored. A write may have been rejected, so this checks the
   * store.
   */
  #unusedOf({ drafts, written }: Wave): readonly Draft[] {
    const created = this.#leading.store.head((head) =>
      written.filter((piece) => piece.some(({ id }) => head.tasks.get(id) !== undefined)),
    );
    if (created.reduce((sum, { length }) => sum + length, 0) === drafts.length) return [];
    const used = new Set(created.flat());
    return drafts.filter((draft) => !used.has(draft));
  }
}

const taskCount = ({ tasks }: View): number => tasks.size;

const hasLostReservation = ({ reservations }: Wave): boolean =>
  reservations.some((one) => one.isLost());

type Labelled = { readonly labels: Record<string, string>; readonly drafts: Draft[] };

/**
 * Groups planned tasks by the labels that they will get. Omits slots that no longer need a task.
 */
function byLabels({ labelsOf }: Fill, drafts: readonly Draft[]): Iterable<Labelled> {
  const groups = new Map<string, Labelled>();
  for (const draft of drafts) {
    const labels = labelsOf(draft.slot);
    if (labels === undefined) continue;
    groups.getOrInsert(JSON.stringify(labels), { labels, drafts: [] }).drafts.push(draft);
  }
  return groups.values();
}

function create(tx: Transaction, wave: Wave, template: Task, piece: readonly Draft[]): void {
  const drafts = wave.nodes.claim(tx, piece);
  if (drafts.length === 0) return;
  const networkIds = drafts[0]?.grant?.networkIds ?? [];
  // A node-local network has no addresses, so the allocator's answer does not list it (index -1).
  const places = template.networks.map(({ network }) => networkIds.indexOf(network?.id ?? ''));
  const rows = drafts.map(({ id, slot, nodeId, grant }): NewTask => {
    const addresses = places.map((place) => addressesIn(grant?.addresses[place] ?? ''));
    return { id, slot, nodeId, name: taskName(wave.service, slot, id), addresses };
  });
  tx.tasks.createMany(template, rows);
  wave.written.push(drafts);
}

const chain = (...parts: Iterable<number>[]): Iterable<number> =>
  parts.values().flatMap((part) => part);

/** Takes up to `count` values. Unlike `Iterator.take`, this leaves the iterator open. */
function takeFrom(iterator: Iterator<number>, count: number): number[] {
  const taken: number[] = [];
  while (taken.length < count) {
    const { done, value } = iterator.next();
    if (done === true) break;
    taken.push(value);
  }
  return taken;
}
