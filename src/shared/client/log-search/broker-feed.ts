/** Reads the tasks that are in no log store through the log broker, which has only tasks that still exist. */
import { SilenceError, within } from '../../kit/async-streams.ts';
import { isEngineNode } from '../../model/nodes/engines.ts';
import { storesLogs } from '../../model/monitoring/log-store.ts';
import {
  compareLines,
  lineBytes,
  lineFilter,
  type LogLine,
  taskFilter,
} from '../../model/monitoring/stored-lines.ts';
import { timestampOf } from '../../model/time.ts';
import { Code, hasCode, RpcError } from '../../rpc/errors.ts';
import type { SearchLogsRequest } from '../../wire/gen/log_store.ts';
import { LogStream } from '../../wire/gen/logbroker.ts';
import type { Task } from '../../wire/gen/objects.ts';
import { TaskState } from '../../wire/gen/types.ts';
import type { Cluster } from '../cluster.ts';
import { type Line, wholeLines } from '../logs/log-lines.ts';
import { loggedTaskOf } from '../logs/logged-task.ts';
import { LogReader } from '../logs/logs.ts';
import { heldInArray, sortedPast } from '../logs/sorted-past.ts';
import { nodeNameIn, type Scope } from './scope.ts';
import type { FeedOptions } from './store-feed.ts';
import { isDown } from '../../model/states.ts';

/** Longer than for a store: an engine sends nothing while it reads up to `since`. */
const SILENCE_MS = 5000;

export type BrokerFeedOptions = FeedOptions & {
  readonly scope: Scope;
  readonly request: SearchLogsRequest;
  /** It grows when a node with a store connects. */
  readonly storeNodeIds: ReadonlySet<string>;
};

export class BrokerFeed {
  /** The tasks whose past is read here. */
  readonly tasks: readonly Task[];
  readonly #cluster: Cluster;
  readonly #options: BrokerFeedOptions;
  readonly #startMs: number;
  readonly #wantsLine: (line: LogLine) => boolean;
  readonly #known = new Map<string, Task | undefined>();
  /** The time of each task's last past line. */
  readonly #pastUs = new Map<string, number>();
  #count = 0;

  constructor(cluster: Cluster, options: BrokerFeedOptions) {
    const { scope, request } = options;
    this.#cluster = cluster;
    this.#options = options;
    this.#startMs = cluster.clock.nowMs();
    this.#wantsLine = lineFilter(request);
    for (const task of scope.tasks) this.#known.set(task.id, task);
    this.tasks = scope.tasks.filter(
      (task) =>
        this.#isUnstored(task) &&
        task.status.state >= TaskState.STARTING &&
        !isDown(scope.nodes.get(task.nodeId)),
    );
  }

  /** One source for each node, so that a silent one can be named. */
  past(): AsyncIterable<readonly LogLine[]>[] {
    return [...Map.groupBy(this.tasks, ({ nodeId }) => nodeId)].map(([nodeId, tasks]) =>
      sortedPast(this.#pastOf(nodeId, tasks), heldInArray<LogLine>(compareLines, lineBytes), {
        follow: false,
      }),
    );
  }

  async *live(): AsyncGenerator<readonly LogLine[]> {
    const { scope, request, signal, onNote } = this.#options;
    const serviceIds = this.#followedServices();
    if (serviceIds.length === 0) return;
    const options = { streams: [], follow: true, tail: 0, since: timestampOf(this.#startMs) };
    const reader = new LogReader(
      this.#cluster,
      { selector: { serviceIds }, options },
      { signal, onOutage: onNote, before: ({ context }) => this.#learn(context.taskId) },
    );
    const wantsTask = taskFilter(scope.selector);
    for await (const lines of wholeLines(reader.batches())) {
      const wanted = lines.flatMap((whole) => {
        const task = this.#known.get(whole.of.context.taskId);
        if (task === undefined || !this.#isUnstored(task)) return [];
        const line = this.#lineOf(task, whole);
        const isNew = line.timeUs > (this.#pastUs.get(task.id) ?? 0);
        const isOnNode = request.selector.nodeIds.length === 0 || scope.nodes.has(task.nodeId);
        return isNew && isOnNode && wantsTask(line.task) && this.#wantsLine(line) ? [line] : [];
      });
      if (wanted.length > 0) yield wanted;
    }
  }

  #isUnstored({ nodeId, serviceAnnotations }: Task): boolean {
    return !this.#options.storeNodeIds.has(nodeId) || !storesLogs(serviceAnnotations.labels);
  }

  /** Those that have, or may get, a task outside the stores. */
  #followedServices(): string[] {
    const { scope, storeNodeIds } = this.#options;
    const mayGetOne =
      storeNodeIds.size === 0 ||
      scope.nodes.values().some((node) => isEngineNode(node) && !storeNodeIds.has(node.id));
    const services = scope.services.filter(
      ({ spec }) => mayGetOne || !storesLogs(spec.annotations.labels),
    );
    return [...new Set([...services.map(({ id }) => id), ...this.tasks.map((t) => t.serviceId)])];
  }

  async *#pastOf(nodeId: string, tasks: readonly Task[]): AsyncGenerator<readonly LogLine[]> {
    const { scope, request, onNote } = this.#options;
    const { hasTail, tail, text, sinceUs, untilUs } = request;
    const options = {
      tail: hasTail && text === '' && untilUs === 0 ? -tail - 1 : 0,
      since: sinceUs > 0 ? timestampOf(Math.floor(sinceUs / 1000)) : undefined,
    };
    const ended = new AbortController();
    const signal = AbortSignal.any([ended.signal, this.#options.signal]);
    const selector = { taskIds: tasks.map(({ id }) => id) };
    const responses = this.#cluster.logs.SubscribeLogs({ selector, options }, { signal });
    try {
      for await (const lines of wholeLines(promptly(responses))) {
        yield lines.flatMap((whole) => {
          const task = this.#known.get(whole.of.context.taskId);
          if (task === undefined) return [];
          const line = this.#lineOf(task, whole);
          this.#pastUs.set(task.id, Math.max(line.timeUs, this.#pastUs.get(task.id) ?? 0));
          return this.#wantsLine(line) ? [line] : [];
        });
      }
    } catch (error) {
      const isIncomplete = error instanceof RpcError && error.code === Code.UNKNOWN;
      if (!isIncomplete && !(error instanceof SilenceError)) throw error;
      onNote(`node ${nodeNameIn(scope, nodeId)} does not answer`);
    } finally {
      ended.abort();
    }
  }

  async #learn(taskId: string): Promise<void> {
    if (this.#known.has(taskId)) return;
    try {
      this.#known.set(taskId, (await this.#cluster.control.GetTask({ taskId })).task);
    } catch (error) {
      if (!hasCode(error, Code.NOT_FOUND)) throw error;
      this.#known.set(taskId, undefined);
    }
  }

  #lineOf(task: Task, { of: { timestamp, stream }, bytes }: Line): LogLine {
    return {
      task: loggedTaskOf(task),
      timeUs: (timestamp?.seconds ?? 0) * 1e6 + Math.floor((timestamp?.nanos ?? 0) / 1000),
      number: (this.#count += 1),
      stderr: stream === LogStream.LOG_STREAM_STDERR,
      data: bytes.subarray(0, -1),
    };
  }
}

/** @throws SilenceError */
async function* promptly<T>(
  responses: AsyncIterable<{ readonly messages: readonly T[] }>,
): AsyncGenerator<readonly T[]> {
  const iterator = responses[Symbol.asyncIterator]();
  for (;;) {
    const next = await within(SILENCE_MS, iterator.next());
    if (next.done === true) return;
    yield next.value.messages;
  }
}
