/** The `Problems` service, and the manager's `ProblemFeed`. It loads the tracker at the first call. */
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { stopping } from '../../../shared/rpc/unavailable.ts';
import type { ProblemList, ServiceConditionList } from '../../../shared/wire/gen/problems.ts';
import { WakeFlag } from '../../base/kit/wake-flag.ts';
import { implement, type Implementation, type Sink } from '../../cluster/rpc/service.ts';
import type { ProblemsContext } from './context.ts';
import type { ConditionsRequest, ProblemFeed } from './feed.ts';
import type { ProblemTracker } from './tracker.ts';
import { CALL_POOLS } from '../../../shared/model/call-pools.ts';

const STREAMS_MAX = CALL_POOLS.problems;

export class ProblemsService implements ProblemFeed {
  readonly name = 'problems';
  readonly services: readonly Implementation[] = [
    implement('Problems', {
      ListProblems: ({ stack }) => this.list(stack),
      WatchProblems: ({ stack }, _caller, sink) => this.#watch(stack, sink),
      ListServiceConditions: (request) => this.conditions(request),
    }),
  ];

  readonly #context: ProblemsContext;
  readonly #streams = new Set<WakeFlag>();
  /** Before the start, the store is still being replayed. */
  readonly #started = Promise.withResolvers<void>();
  #loading: Promise<ProblemTracker> | undefined;
  #tracker: ProblemTracker | undefined;
  #isStopped = false;

  constructor(context: ProblemsContext) {
    this.#context = context;
  }

  start(): void {
    this.#started.resolve();
  }

  stop(): void {
    this.#isStopped = true;
    this.#tracker?.[Symbol.dispose]();
    for (const stream of this.#streams) stream.fail(stopping());
  }

  async list(stack = ''): Promise<ProblemList> {
    const list = await (await this.#load()).list(stack);
    // A manager that stops cannot confirm a read, which is no loss of quorum.
    if (this.#isStopped) throw stopping();
    return list;
  }

  async conditions(request: ConditionsRequest): Promise<ServiceConditionList> {
    const list = await (await this.#load()).conditions(request);
    if (this.#isStopped) throw stopping();
    return list;
  }

  subscribe(listener: (list: ProblemList) => void, stack = ''): Disposable {
    const subscription = new DisposableStack();
    void this.#subscribe(subscription, listener, stack);
    return subscription;
  }

  async #subscribe(
    subscription: DisposableStack,
    listener: (list: ProblemList) => void,
    stack: string,
  ): Promise<void> {
    try {
      const tracker = await this.#load();
      if (!subscription.disposed) subscription.use(tracker.subscribe(listener, stack));
    } catch (error) {
      if (!this.#isStopped) this.#context.log.error({ error }, 'cannot track problems');
    }
  }

  #load(): Promise<ProblemTracker> {
    return (this.#loading ??= this.#newTracker());
  }

  async #newTracker(): Promise<ProblemTracker> {
    const [{ startTracker }] = await Promise.all([import('./sources.ts'), this.#started.promise]);
    if (this.#isStopped) throw stopping();
    return (this.#tracker = startTracker(this.#context));
  }

  /** A slow reader gets only the latest list. */
  async #watch(stack: string, sink: Sink<ProblemList>): Promise<void> {
    const tracker = await this.#load();
    if (this.#isStopped) throw stopping();
    if (this.#streams.size >= STREAMS_MAX) {
      throw new RpcError(
        Code.RESOURCE_EXHAUSTED,
        `cannot watch problems: this manager already serves its limit of ${STREAMS_MAX} problem streams`,
      );
    }
    const changed = new WakeFlag();
    let latest: ProblemList | undefined;
    using cleanup = new DisposableStack();
    this.#streams.add(changed);
    cleanup.defer(() => void this.#streams.delete(changed));
    const onList = (list: ProblemList): void => {
      latest = list;
      changed.set();
    };
    cleanup.use(tracker.subscribe(onList, stack));
    for (;;) {
      await changed.next(sink.signal);
      if (latest !== undefined) await sink.write(latest);
    }
  }
}
