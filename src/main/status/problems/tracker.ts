/**
 * Problems and alerts. The tracker keeps the list of problems current, from its first use until the
 * manager stops. Alerts (../alerts/) decide which of them a person is told about.
 *
 * A *problem* is something that is wrong now, such as a crashing service or a node that is down.
 * Its *key* is its code and its object. Problems are not stored, and no code opens or closes one,
 * because a missed event would then leave one open for ever. Instead each *source* (`sources.ts`)
 * derives its problems from the store or from the nodes' reports, most of them twice a second, and
 * a problem ends when it is no longer found. Every manager does this by itself, so it also has a
 * list, marked as stale, while there is no leader. If a source fails, its previous problems stay,
 * with a warning.
 *
 * One fault often causes many problems. A *symptom* is a problem whose *cause* is another one: a
 * node that its object needs, or a service in its `depends_on`, is down. A stack has an *outage*
 * while a service with a route or a published port, or one that it depends on, has no task that
 * serves. Whether a service serves is its *condition*. That is also judged here, once, so that
 * lists, the console, `doctor` and deploys agree.
 *
 * An *alert* is a webhook. Sending it each change of the list would report every restart, and every
 * symptom separately. So the leader runs a `Planner` for each alert (../alerts/core/planner.ts),
 * which takes each problem and outage through these states:
 *
 *   seen --lasts for the delay--> pending --delivered--> open --not listed--> absent
 *   seen --not listed for a minute--> forgotten
 *   absent --listed again--> open
 *   absent --for the hold time--> resolved, and the recovery is sent
 *
 * - The *delay* is two minutes by default. Unless an alert has a longer one, an outage or a problem
 *   whose code is classed as urgent waits at most 30 s, and a loss of data is sent at once. An
 *   outage that only a deploy, drain or move causes has the ordinary delay. What becomes due within
 *   a short window shares one message.
 * - A symptom is named in its cause's message, and gets none of its own. When the cause ends, the
 *   symptom's delay begins again.
 * - An open problem is not sent again. An open outage is, if a further service or address goes
 *   down.
 * - The *hold time* is half the delay, and at most a minute. Each return within an hour of a
 *   recovery quadruples it, up to 30 minutes, so a flapping problem stays open.
 * - Absence is not always recovery. None is sent while a new leader's list may be incomplete, while
 *   the problem's node is down, or while its stack has an outage.
 * - A failed deploy whose command has reported the failure is not sent, unless the alert names that
 *   code.
 *
 * The timers are in memory. The pending message and the open problems are stored: a message is
 * stored before it is sent, and the next is composed only once its delivery is stored. A new leader
 * therefore forgets no recovery, and repeats at most one message, with the same ID. A failed
 * delivery is retried for a day, and is itself a problem.
 *
 * Without a leader nothing can be stored, so each manager that has had none for a minute sends
 * `quorum` itself. A cluster that is down altogether sends nothing. For that case an alert can send
 * heartbeats while no problem is open, and an outside monitor notices when they stop.
 */
import { byAlphabet } from '../../../shared/kit/alphabet.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { outagesFirst } from '../../../shared/model/monitoring/problems.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type {
  Problem,
  ProblemList,
  ServiceConditionList,
} from '../../../shared/wire/gen/problems.ts';
import { withCauses } from './causes.ts';
import { listConditions } from './conditions/list.ts';
import type { ProblemsContext } from './context.ts';
import type { ConditionsRequest, ProblemFeed } from './feed.ts';
import { QuorumSource } from './nodes/quorum.ts';
import { isFault, Outages } from './outages/outages.ts';
import { Readiness } from './outages/readiness.ts';
import type { ProblemSource, SourceReport } from './source.ts';
import { TrackedSource } from './tracked-source.ts';
import { hasOnlyTasks } from '../../cluster/store/interest.ts';
import { type Listed, PreviewSorter } from './previews.ts';
import { listOfStack } from '../../../shared/model/monitoring/problem-entries.ts';

const TICK_MS = 500;

type Subscriber = {
  readonly listener: (list: ProblemList) => void;
  readonly stack: string;
  /** Undefined until every source has been read for it. */
  sent: ProblemList | undefined;
};

const oldestFirst = (a: Problem, b: Problem): number =>
  millisOf(a.since) - millisOf(b.since) || byAlphabet(a.name, b.name) || byAlphabet(a.key, b.key);

/** Of two sources that find the same problem, the earlier one describes it. */
function distinct(problems: readonly Problem[]): Problem[] {
  const byKey = new Map<string, Problem>();
  for (const problem of problems) byKey.getOrInsert(problem.key, problem);
  return [...byKey.values()];
}

const isEmpty = (listed: Listed): boolean =>
  Object.values(listed).every(({ length }) => length === 0);

export class ProblemTracker implements ProblemFeed, Disposable {
  readonly #context: ProblemsContext;
  readonly #quorum: QuorumSource;
  readonly #trackedQuorum: TrackedSource;
  readonly #sources: readonly TrackedSource[];
  readonly #outages: Outages;
  /** It depends on the other sources, so a list reads it after them. */
  readonly #trackedOutages: TrackedSource;
  readonly #subscribers = new Set<Subscriber>();
  readonly #previews = new PreviewSorter();
  readonly #cleanup = new DisposableStack();
  /** Of all stacks, in order; undefined after a change. */
  #all: Listed | undefined;
  #hasNews = false;

  constructor(context: ProblemsContext, given: readonly ProblemSource[]) {
    this.#context = context;
    const onChange = (): void => this.#invalidate();
    const track = (source: ProblemSource): TrackedSource =>
      new TrackedSource(source, context, onChange);
    const readiness = new Readiness(context, onChange);
    const sources: readonly ProblemSource[] = [...given, readiness];
    this.#outages = new Outages(context, {
      readiness,
      faults: () => this.#faults(),
      downSinceMs: (serviceId) =>
        this.#conditionSources()
          .flatMap(({ found }) => found)
          .find((each) => each.objectId === serviceId && each.downSinceMs !== undefined)
          ?.downSinceMs,
      conditions: (request) => this.conditions(request),
      onChange,
    });
    this.#trackedOutages = track(this.#outages);
    this.#quorum = new QuorumSource(context);
    this.#trackedQuorum = track(this.#quorum);
    this.#sources = sources.map(track);
    this.#cleanup.defer(
      context.store.watch(({ changes }) => {
        // Causes also depend on which tasks serve.
        if (this.#all === undefined || !isEmpty(this.#all)) this.#invalidate();
        const isOnlyTasks = hasOnlyTasks(changes);
        for (const source of sources) {
          if (!isOnlyTasks || source.ignoresTasks !== true) source.onChanges?.(changes);
        }
      }),
    );
    this.#cleanup.defer(context.turns.every(TICK_MS, () => this.#tick()));
  }

  [Symbol.dispose](): void {
    this.#cleanup.dispose();
    this.#subscribers.clear();
  }

  async list(stack = ''): Promise<ProblemList> {
    await this.#quorum.check();
    const sources = [this.#trackedQuorum, ...this.#sourcesFor(stack)];
    await Promise.all(sources.filter(this.#canRead).map((each) => each.current()));
    if (this.#canRead(this.#trackedOutages)) await this.#trackedOutages.current();
    return this.#current(stack);
  }

  async conditions(request: ConditionsRequest): Promise<ServiceConditionList> {
    await this.#quorum.check();
    const sources = this.#conditionSources();
    const problems = async (): Promise<SourceReport> => {
      await Promise.all(sources.filter(this.#canRead).map((each) => each.current()));
      return {
        found: sources.flatMap(({ found }) => found),
        warnings: sources.flatMap(({ warnings }) => warnings),
      };
    };
    return listConditions(this.#context, request, { problems, isStale: this.#quorum.isLost });
  }

  subscribe(listener: (list: ProblemList) => void, stack = ''): Disposable {
    const subscriber: Subscriber = { listener, stack, sent: undefined };
    this.#subscribers.add(subscriber);
    void this.list(stack).then(() => this.#send(subscriber));
    return { [Symbol.dispose]: () => void this.#subscribers.delete(subscriber) };
  }

  #invalidate(): void {
    this.#all = undefined;
    this.#hasNews = true;
  }

  #conditionSources(): readonly TrackedSource[] {
    return this.#sources.filter(
      ({ source }) => source.hasStacks === true && source.notInConditions !== true,
    );
  }

  #faults(): Problem[] {
    return this.#conditionSources().flatMap(({ problems }) => problems.filter(isFault));
  }

  #sourcesFor(stack: string): readonly TrackedSource[] {
    return this.#sources.filter(({ source }) => stack === '' || source.hasStacks === true);
  }

  readonly #canRead = ({ source }: TrackedSource): boolean =>
    source.needsLeader !== true || !this.#quorum.isLost;

  #tick(): void {
    const isWatched = this.#subscribers.size > 0;
    if (isWatched) this.#quorum.poll();
    for (const each of [this.#trackedQuorum, ...this.#sources, this.#trackedOutages]) {
      const isWanted = isWatched || each.source.pollMs === undefined;
      if (isWanted && !each.isReading && this.#canRead(each)) {
        void each.refresh().then(() => this.#publish());
      }
    }
  }

  #publish(): void {
    if (!this.#hasNews) return;
    this.#hasNews = false;
    for (const subscriber of this.#subscribers) {
      if (subscriber.sent !== undefined) this.#send(subscriber);
    }
  }

  #send(subscriber: Subscriber): void {
    if (!this.#subscribers.has(subscriber)) return;
    const list = this.#current(subscriber.stack);
    if (deepEqual(list, subscriber.sent)) return;
    subscriber.sent = list;
    try {
      subscriber.listener(list);
    } catch (error) {
      this.#context.log.error({ error }, 'cannot pass the list of problems to a subscriber');
    }
  }

  #current(stack: string): ProblemList {
    const listed = (this.#all ??= this.#context.store.view((view) => {
      const all = [this.#trackedQuorum, ...this.#sources].flatMap((each) => each.problems);
      const explained = new Set(this.#faults().map(({ objectId }) => objectId));
      const sorted = distinct(all)
        .filter(({ code, objectId }) => code !== 'not-ready' || !explained.has(objectId))
        .toSorted((a, b) => outagesFirst(a, b) || oldestFirst(a, b));
      const outages = this.#outages.of(view, sorted);
      return this.#previews.sort(view, { problems: withCauses(view, sorted), outages });
    }));
    const list = {
      ...listed,
      stale: this.#trackedQuorum.problems.length > 0,
      warnings: [...this.#sourcesFor(stack), this.#trackedOutages].flatMap(
        ({ warnings }) => warnings,
      ),
    };
    return stack === '' ? list : listOfStack(list, stack);
  }
}
