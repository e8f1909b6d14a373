/**
 * Log subscriptions of one thread: readers for the logs of the selected tasks (SPEC.md, rules LGS1 to LGS6).
 *
 * Flow control is credit-based: readers wait until the main thread has granted more bytes, so a slow log client
 * never delays statuses on the same lane.
 */
import { Batcher } from '../../shared/kit/batcher.ts';
import { LOG_BATCH_BYTES, LOG_CREDIT_BYTES, type FromTasks } from '../../shared/lanes/tasks.ts';
import { millisOf } from '../../shared/model/time.ts';
import {
  type LogMessage,
  LogStream,
  type LogSubscriptionOptions,
  PublishLogsMessage,
  SubscriptionMessage,
} from '../../shared/wire/gen/logbroker.ts';
import { FatalError } from '../../shared/host/tasks/errors.ts';
import type { LogOptions } from '../../shared/host/tasks/output.ts';
import type { Controller } from './executors/executor.ts';
import { logMessage } from './log-message.ts';

/** The part of a task's runner that logs need. */
export type LoggedTask = {
  readonly taskId: string;
  readonly serviceId: string;
  readonly controller: Pick<Controller, 'logs'>;
};

/** About the size of an encoded line without its data: three IDs, a time, and their tags. */
const LINE_OVERHEAD_BYTES = 112;

type Send = (message: FromTasks) => void;

export class LogSubscriptions {
  readonly #nodeId: string;
  readonly #send: Send;
  readonly #open = new Map<number, Subscription>();

  constructor(nodeId: string, send: Send) {
    this.#nodeId = nodeId;
    this.#send = send;
  }

  open(id: number, bytes: Uint8Array, tasks: Iterable<LoggedTask>): void {
    if (this.#open.has(id)) return;
    const message = SubscriptionMessage.decode(bytes);
    const subscription = new Subscription({
      id,
      message,
      nodeId: this.#nodeId,
      send: this.#send,
      ended: () => this.#open.delete(id),
    });
    this.#open.set(id, subscription);
    subscription.start(tasks);
  }

  /** Adds a new task to the subscriptions that follow it. */
  taskAdded(task: LoggedTask): void {
    for (const subscription of this.#open.values()) subscription.taskAdded(task);
  }

  credit(id: number, bytes: number): void {
    this.#open.get(id)?.credit(bytes);
  }

  close(id: number): void {
    this.#open.get(id)?.close();
  }

  closeAll(): void {
    for (const subscription of this.#open.values()) subscription.close();
  }
}

type SubscriptionParts = {
  readonly id: number;
  readonly message: SubscriptionMessage;
  readonly nodeId: string;
  readonly send: Send;
  readonly ended: () => void;
};

class Subscription {
  readonly #parts: SubscriptionParts;
  readonly #abort = new AbortController();
  readonly #errors: string[] = [];
  readonly #batcher = new Batcher<LogMessage>(LOG_BATCH_BYTES, (lines) => this.#send(lines));
  #creditBytes = LOG_CREDIT_BYTES;
  /** Resumes the batch that waits for credit. */
  #wake = (): void => undefined;
  #readers = 0;

  constructor(parts: SubscriptionParts) {
    this.#parts = parts;
  }

  start(tasks: Iterable<LoggedTask>): void {
    for (const task of tasks) if (this.#selects(task)) this.#read(task);
    this.#endIfDone();
  }

  taskAdded(task: LoggedTask): void {
    const follow = this.#parts.message.options?.follow === true;
    if (follow && !this.#abort.signal.aborted && this.#selects(task)) this.#read(task);
  }

  credit(bytes: number): void {
    this.#creditBytes += bytes;
    this.#wake();
  }

  close(): void {
    this.#abort.abort();
    this.#wake();
    this.#endIfDone();
  }

  #selects(task: LoggedTask): boolean {
    const selector = this.#parts.message.selector;
    return (
      selector !== undefined &&
      (selector.taskIds.includes(task.taskId) ||
        selector.serviceIds.includes(task.serviceId) ||
        selector.nodeIds.includes(this.#parts.nodeId))
    );
  }

  #read(task: LoggedTask): void {
    this.#readers += 1;
    this.#pump(task)
      .finally(() => this.#batcher.flush())
      .catch((error: unknown) => {
        if (this.#abort.signal.aborted) return;
        const text = error instanceof Error ? error.message : String(error);
        this.#errors.push(`task ${task.taskId}: ${text}`);
      })
      .finally(() => {
        this.#readers -= 1;
        this.#endIfDone();
      });
  }

  async #pump(task: LoggedTask): Promise<void> {
    const { nodeId, message } = this.#parts;
    const context = { serviceId: task.serviceId, nodeId, taskId: task.taskId };
    const records = task.controller.logs(logOptions(message.options), this.#abort.signal);
    for await (const record of records) {
      const line = logMessage(context, record);
      await this.#batcher.add(line, line.data.length + LINE_OVERHEAD_BYTES);
      if (this.#abort.signal.aborted) return;
    }
  }

  async #send(messages: readonly LogMessage[]): Promise<void> {
    const { id, send, message } = this.#parts;
    const batch = PublishLogsMessage.encode({ subscriptionId: message.id, messages, close: false });
    while (this.#creditBytes <= 0 && !this.#abort.signal.aborted)
      await new Promise<void>((resolve) => (this.#wake = resolve));
    if (this.#abort.signal.aborted) return;
    this.#creditBytes -= batch.length;
    send({ t: 'logBatch', subscription: id, batch });
  }

  /** With `follow`, a subscription stays open without readers, for tasks that start later. */
  #endIfDone(): void {
    const follows = this.#parts.message.options?.follow === true && !this.#abort.signal.aborted;
    if (this.#readers > 0 || follows) return;
    this.#parts.ended();
    this.#parts.send({ t: 'logsEnd', subscription: this.#parts.id, errors: this.#errors });
  }
}

/**
 * Converts the wire's options. On the wire a tail of -1 means no line, -2 the last one, and so on; 0 means all.
 *
 * @throws FatalError for a positive tail, which would skip lines from the start
 */
export function logOptions(options: LogSubscriptionOptions | undefined): LogOptions {
  const streams = options?.streams ?? [];
  const tail = options?.tail ?? 0;
  if (tail > 0) throw new FatalError('tail relative to start of logs not supported');
  return {
    follow: options?.follow ?? false,
    tail: tail === 0 ? 'all' : -tail - 1,
    sinceMs: millisOf(options?.since),
    stdout: streams.length === 0 || streams.includes(LogStream.LOG_STREAM_STDOUT),
    stderr: streams.length === 0 || streams.includes(LogStream.LOG_STREAM_STDERR),
  };
}
