/** A node's log store: follows its tasks' logs into files, keeps the request log, and searches both. */
import type { RecordedTask, TaskPlace } from '../../../shared/lanes/telemetry.ts';
import { LOG_STORE } from '../../../shared/model/monitoring/log-store.ts';
import { REQUEST_LOG_SHARE } from '../../../shared/model/monitoring/request-log.ts';
import type {
  EndedTask,
  SearchLogsRequest,
  StoredLogSelector,
} from '../../../shared/wire/gen/log_store.ts';
import { endedTasks } from './ended-tasks.ts';
import { Follower } from './follower.ts';
import { LogFiles, type LogFilesOptions } from './log-files.ts';
import { RequestLog } from './request-log.ts';
import { Search } from './search.ts';
import { Searches } from './searches.ts';
import type { Source } from './sources.ts';
import { taskFilter } from '../../../shared/model/monitoring/stored-lines.ts';

/** Also the delay of the first run, in which a node that was away learns the current retention time. */
export const EXPIRE_EVERY_MS = 600_000;

export type LogStoreOptions = LogFilesOptions & {
  readonly requestDirectory: string;
  readonly sourceOf: (place: TaskPlace) => Source;
  /** The task's log was read to its end. */
  readonly onDrained: (taskId: string) => void;
  /** Lines are missing from the store, or may be. */
  readonly onLoss?: (serviceName: string, cause: string) => void;
};

export class LogStore {
  readonly searches = new Searches();
  readonly requests: RequestLog;
  readonly #options: LogStoreOptions;
  readonly #files: LogFiles;
  readonly #followers = new Map<string, Follower>();
  readonly #expiry: NodeJS.Timeout;
  #keepMs: number = LOG_STORE.keepMsDefault;
  #isClosed = false;

  constructor(options: LogStoreOptions) {
    this.#options = options;
    this.#files = new LogFiles(options);
    this.requests = new RequestLog({
      ...options,
      directory: options.requestDirectory,
      bytesMax: options.bytesMax * REQUEST_LOG_SHARE,
      keepMs: () => this.#keepMs,
      onLine: (line) => this.searches.offer(line, 'requests'),
    });
    const expire = (): void => {
      for (const files of [this.#files, this.requests.files]) files.expire(this.#oldestUs() / 1000);
    };
    this.#expiry = setInterval(expire, EXPIRE_EVERY_MS);
  }

  setKeep(keepMs: number): void {
    this.#keepMs = keepMs;
  }

  put(task: RecordedTask): void {
    const { taskId, serviceId, serviceName, slotName, stack, place, storesLogs, hasEnded } = task;
    const known = this.#followers.get(taskId);
    if (known !== undefined) return known.changed(hasEnded);
    if (!storesLogs) return;
    const { nowMs, warn, sourceOf, onDrained } = this.#options;
    const follower = new Follower(
      {
        task: { taskId, serviceId, serviceName, slotName, stack, nodeId: '' },
        source: sourceOf(place),
        files: this.#files,
        keepMs: () => this.#keepMs,
        onLine: (line) => this.searches.offer(line, 'tasks'),
        onLoss: (cause) => {
          if (task.isPreview !== true) this.#options.onLoss?.(serviceName, cause);
        },
        nowMs,
        warn,
      },
      hasEnded,
    );
    this.#followers.set(taskId, follower);
    void follower.done.then(() => this.#isClosed || onDrained(taskId));
  }

  hurry(taskId: string): void {
    this.#followers.get(taskId)?.hurry();
  }

  remove(taskId: string): void {
    const follower = this.#followers.get(taskId);
    follower?.stop({ isGone: true });
    void follower?.done.then(() => this.#followers.delete(taskId));
  }

  /** Opens a search. Every line is either in its snapshot or offered to it later. */
  search(id: number, request: SearchLogsRequest): void {
    const kept = { ...request, sinceUs: Math.max(request.sinceUs, this.#oldestUs()) };
    if (request.requests !== undefined) {
      const { requests } = this;
      return this.searches.add(id, new Search(kept, requests.snapshot(), requests.files.problem));
    }
    const snapshot = {
      files: this.#files.sizes(),
      pending: [...this.#followers.values()].map(({ pending }) => pending),
    };
    const isSelected = taskFilter(request.selector);
    const unread = this.#followers
      .values()
      .find((each) => each.problem !== undefined && isSelected(each.task));
    const problem = this.#files.problem ?? unread?.problem;
    this.searches.add(id, new Search(kept, snapshot, problem));
  }

  async endedTasks(selector: StoredLogSelector): Promise<EndedTask[]> {
    const tasks = await endedTasks(this.#files.byService(), selector);
    return tasks.filter(({ endedUs }) => endedUs >= this.#oldestUs());
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearInterval(this.#expiry);
    this.searches.closeAll();
    const followers = [...this.#followers.values()];
    for (const follower of followers) follower.stop({ isGone: false });
    await Promise.all([this.requests.close(), ...followers.map(({ done }) => done)]);
  }

  #oldestUs(): number {
    return (this.#options.nowMs() - this.#keepMs) * 1000;
  }
}
