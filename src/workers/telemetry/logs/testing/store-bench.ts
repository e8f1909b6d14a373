/** A log store in a temporary directory, whose tasks' logs are arrays. */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { RecordedTask } from '../../../../shared/lanes/telemetry.ts';
import { unpackLines } from '../../../../shared/model/monitoring/stored-lines.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { SearchLogsRequest } from '../../../../shared/wire/gen/log_store.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import type { LogRecord } from '../../../../shared/host/tasks/output.ts';
import { LogStore, type LogStoreOptions } from '../log-store.ts';
import type { Source } from '../sources.ts';

export const START_MS = Date.now() - 3_600_000;

export const record = (text: string, ms: number, more: Partial<LogRecord> = {}): LogRecord => ({
  stream: 'stdout',
  timestamp: timestampOf(START_MS + ms),
  data: Buffer.from(text),
  ...more,
});

/** `slotName` is `SERVICE.SLOT`. The stack is the service's name up to an underscore. */
export function recordedTask(taskId: string, slotName: string): RecordedTask {
  const [serviceName = ''] = slotName.split('.');
  return {
    taskId,
    serviceId: `id-of-${serviceName}`,
    serviceName,
    slotName,
    stack: /^(.*)_/.exec(serviceName)?.[1] ?? '',
    place: { kind: 'container', container: taskId },
    storesLogs: true,
    hasEnded: false,
  };
}

export class StoreBench implements AsyncDisposable {
  readonly directory = mkdtempSync(join(tmpdir(), 'skein-log-store-'));
  readonly warnings: string[] = [];
  store: LogStore;
  readonly #logs = new Map<string, LogRecord[]>();
  readonly #drained = new Map<string, PromiseWithResolvers<void>>();
  readonly #caughtUp = new Map<string, PromiseWithResolvers<void>>();
  #searches = 0;

  constructor(options: Partial<LogStoreOptions> = {}) {
    this.store = this.#open(options);
  }

  get files(): string[] {
    return readdirSync(this.directory).map((name) => join(this.directory, name));
  }

  async restart(options: Partial<LogStoreOptions> = {}, between = (): void => undefined) {
    await this.store.close();
    between();
    this.store = this.#open(options);
  }

  /** Adds to a running task's log, and resolves when the store has read it. */
  async write(task: RecordedTask, records: readonly LogRecord[]): Promise<void> {
    const log = this.#logs.getOrInsert(task.taskId, []);
    for (const each of records) log.push(each);
    const caughtUp = Promise.withResolvers<void>();
    this.#caughtUp.set(task.taskId, caughtUp);
    this.store.put(task);
    await caughtUp.promise;
  }

  /** Runs a task to its end. */
  async run(task: RecordedTask, records: readonly LogRecord[] = []): Promise<void> {
    const log = this.#logs.getOrInsert(task.taskId, []);
    for (const each of records) log.push(each);
    const drained = Promise.withResolvers<void>();
    this.#drained.set(task.taskId, drained);
    this.store.put({ ...task, hasEnded: true });
    await drained.promise;
  }

  open(request: Init<SearchLogsRequest>): number {
    this.store.search((this.#searches += 1), SearchLogsRequest.create(request));
    return this.#searches;
  }

  async page(search: number) {
    const { response } = await this.store.searches.next(search);
    const lines = unpackLines(response).map(({ data }) => Buffer.from(data).toString());
    return { lines, notes: response.notes.map(({ text }) => text), endOfPast: response.endOfPast };
  }

  async search(request: Init<SearchLogsRequest> = {}) {
    const search = this.open(request);
    const pages = [await this.page(search)];
    while (pages.at(-1)?.endOfPast === false) pages.push(await this.page(search));
    const lines = pages.flatMap((page) => page.lines);
    return { search, lines, notes: pages.flatMap((page) => page.notes) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.store.close();
    rmSync(this.directory, { recursive: true });
  }

  #open(options: Partial<LogStoreOptions>): LogStore {
    return new LogStore({
      directory: this.directory,
      requestDirectory: join(this.directory, 'requests'),
      key: Buffer.alloc(32, 1),
      bytesMax: 64 << 20,
      nowMs: () => Date.now(),
      diskSpace: () => ({ freeBytes: 1, totalBytes: 1 }),
      warn: (_, text) => this.warnings.push(text),
      sourceOf: (place) => this.#source(place.kind === 'container' ? place.container : ''),
      onDrained: (taskId) => this.#drained.get(taskId)?.resolve(),
      ...options,
    });
  }

  #source(taskId: string): Source {
    return async ({ sinceMs, take, hasEnded, woken, signal }) => {
      const log = this.#logs.get(taskId) ?? [];
      for (let at = 0; !signal.aborted; await woken()) {
        for (const each of log.slice(at)) {
          if (each.timestamp.seconds * 1000 + each.timestamp.nanos / 1e6 >= sinceMs) take(each);
        }
        at = log.length;
        if (hasEnded()) return { is: 'complete' };
        void nextTurn().then(this.#caughtUp.get(taskId)?.resolve);
      }
      return { is: 'interrupted' };
    };
  }
}
