/** The `Events` service. Every manager records the events of the commits that it applies. */
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { stopping } from '../../../shared/rpc/unavailable.ts';
import { nanosOf } from '../../../shared/model/time.ts';
import type {
  ClusterEvent,
  ListEventsRequest,
  ListEventsResponse,
} from '../../../shared/wire/gen/events.ts';
import { WakeFlag } from '../../base/kit/wake-flag.ts';
import type { Caller } from '../../cluster/rpc/authorise.ts';
import { implement, type Implementation, type Sink } from '../../cluster/rpc/service.ts';
import { loggedOnly } from '../../cluster/store/awaited-nodes.ts';
import { IGNORE_TASKS } from '../../cluster/store/interest.ts';
import type { Commit, Store } from '../../cluster/store/transaction.ts';
import { describe } from './describe.ts';
import { CALL_POOLS } from '../../../shared/model/call-pools.ts';

export const EVENT_LIMITS = { kept: 10_000, streams: CALL_POOLS.events } as const;
const EVENTS_PER_MESSAGE = 500;

export type EventsOptions = {
  readonly store: Pick<Store, 'watch'>;
  readonly nowMs: () => number;
  /** Whether a node that was admitted as a manager has been demoted or removed since. */
  readonly hasLostAccess: (nodeId: string) => boolean;
};

export class EventsService {
  readonly implementation: Implementation = implement('Events', {
    ListEvents: (request, caller, sink) => this.list(request, caller, sink),
  });

  readonly #options: EventsOptions;
  readonly #readers = new Set<WakeFlag>();
  /** Events are numbered from 0. Event n is at `n % EVENT_LIMITS.kept` until a later one replaces it. */
  readonly #ring: ClusterEvent[] = [];
  #count = 0;
  #unwatch: (() => void) | undefined;

  constructor(options: EventsOptions) {
    this.#options = options;
  }

  /** Call after the raft log has been replayed: old removals would be recorded with today's time. */
  start(): void {
    this.#unwatch = this.#options.store.watch(
      loggedOnly((commit) => this.#record(commit)),
      IGNORE_TASKS,
    );
  }

  /** Ends every stream. None is accepted before `start` or after this. */
  stop(): void {
    this.#unwatch?.();
    this.#unwatch = undefined;
    for (const reader of this.#readers) reader.fail(stopping());
  }

  async list(
    { since, follow }: ListEventsRequest,
    { nodeId }: Pick<Caller, 'nodeId'>,
    sink: Sink<ListEventsResponse>,
  ): Promise<void> {
    const changed = this.#addReader();
    try {
      let next = this.#count;
      const past = since === undefined ? [] : this.#since(nanosOf(since));
      do {
        const events = past.splice(0, EVENTS_PER_MESSAGE);
        await sink.write({ events, endOfPast: past.length === 0 });
      } while (past.length > 0);
      if (!follow) return;
      for (;;) {
        while (next === this.#count) await changed.next(sink.signal);
        if (this.#options.hasLostAccess(nodeId)) {
          throw new RpcError(Code.PERMISSION_DENIED, `node ${nodeId} is no longer a manager`);
        }
        const events = this.#range(next, Math.min(this.#count, next + EVENTS_PER_MESSAGE));
        next += events.length;
        await sink.write({ events, endOfPast: false });
      }
    } finally {
      this.#readers.delete(changed);
    }
  }

  get #oldest(): number {
    return this.#count - this.#ring.length;
  }

  #addReader(): WakeFlag {
    if (this.#unwatch === undefined) throw stopping();
    if (this.#readers.size >= EVENT_LIMITS.streams) {
      throw new RpcError(
        Code.RESOURCE_EXHAUSTED,
        `cannot send events: this manager already serves its limit of ${EVENT_LIMITS.streams} event streams`,
      );
    }
    const changed = new WakeFlag();
    this.#readers.add(changed);
    return changed;
  }

  #record({ changes }: Commit): void {
    const before = this.#count;
    for (const change of changes) {
      const event = describe(change, this.#options.nowMs);
      if (event !== undefined) this.#ring[this.#count++ % EVENT_LIMITS.kept] = event;
    }
    if (this.#count > before) for (const reader of this.#readers) reader.set();
  }

  #since(nanos: bigint): ClusterEvent[] {
    return this.#range(this.#oldest, this.#count).filter(({ time }) => nanosOf(time) >= nanos);
  }

  #range(from: number, to: number): ClusterEvent[] {
    if (from < this.#oldest) {
      throw new RpcError(
        Code.OUT_OF_RANGE,
        `cannot send events: the reader is more than ${EVENT_LIMITS.kept} events behind`,
      );
    }
    return Array.from({ length: to - from }, (_, i) => this.#ring[(from + i) % EVENT_LIMITS.kept]!);
  }
}
