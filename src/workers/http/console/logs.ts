/** Task logs for the console: one page of the past, or a stream that continues with new lines. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { FoundLine, LogQuery } from '../../../shared/client/log-search/query.ts';
import { searchLogs } from '../../../shared/client/log-search/search.ts';
import { isGone } from '../../../shared/client/outage.ts';
import type { Calls } from '../../../shared/console/protocol.ts';
import type { LogRow } from '../../../shared/console/views.ts';
import { compareLines, type LinePlace } from '../../../shared/model/monitoring/stored-lines.ts';
import { badRequest } from '../api/errors.ts';
import type { ConsoleRequest } from '../api/handler.ts';
import { Alarm } from './alarm.ts';
import { frame, type FrameSource } from './event-stream.ts';
import { readingCluster } from './reading-cluster.ts';
import type { Parsed } from './requests.ts';
import { clipped } from './rows.ts';
import { GATHER_MS } from './shared-view.ts';
import { hasClientCode } from '../../../shared/client/errors.ts';

const LINE_BYTES_MAX = 8 << 10;
const FRAME_LINES_MAX = 500;
/** The search waits while this many characters have not been taken. */
const PENDING_MAX = 512 << 10;
const RETRY_MS = 1000;

const decoder = new TextDecoder();

const rowOf = ({ task, timeUs, number, stderr, data, nodeName }: FoundLine): LogRow => ({
  id: `${task.taskId}.${timeUs}.${number}`,
  time: timeUs / 1000,
  service: task.serviceName,
  slot: task.slotName,
  taskId: task.taskId,
  node: clipped(nodeName),
  isStderr: stderr,
  text:
    decoder.decode(data.subarray(0, LINE_BYTES_MAX)) + (data.length > LINE_BYTES_MAX ? '…' : ''),
});

function queryOf({ node, since, until, ...query }: Parsed<'logs'>): LogQuery {
  const { references, stack, text, previous, tail } = query;
  const nodes = node ? [node] : [];
  return { references, stack, text, previous, tail, nodes, sinceMs: since, untilMs: until };
}

/** The library reports a query that is past a limit as a RangeError. */
const explained = (error: unknown): unknown =>
  error instanceof RangeError ? badRequest(error.message) : error;

type Search = (range: LogQuery) => AsyncIterable<readonly FoundLine[]>;

async function firstLines(
  batches: AsyncIterable<readonly FoundLine[]>,
  count = Infinity,
  after?: LinePlace,
): Promise<LogRow[]> {
  const rows: LogRow[] = [];
  for await (const batch of batches) {
    const later = after ? batch.filter((line) => compareLines(line, after) > 0) : batch;
    rows.push(...later.slice(0, count - rows.length).map(rowOf));
    if (rows.length === count) break;
  }
  return rows;
}

/** A search is bounded only by time, and any number of lines can have the time of `place`. */
async function linesBefore(search: Search, place: LinePlace, count: number): Promise<LogRow[]> {
  const timeMs = place.timeUs / 1000;
  let same: FoundLine[] = [];
  for await (const batch of search({ sinceMs: timeMs, untilMs: timeMs, tail: undefined })) {
    const earlier = batch.filter((line) => compareLines(line, place) < 0);
    same = [...same, ...earlier];
    same.splice(0, same.length - count);
    if (earlier.length < batch.length) break;
  }
  const tail = count - same.length;
  const older =
    tail > 0 ? await firstLines(search({ untilMs: (place.timeUs - 1) / 1000, tail })) : [];
  return [...older, ...same.map(rowOf)];
}

export async function pastLines(
  request: ConsoleRequest,
  { head, before, after, ...query }: Parsed<'logs'>,
): Promise<Calls['logs']['response']> {
  const notes = new Set<string>();
  const options = { signal: request.signal, onNote: (text: string) => void notes.add(text) };
  const search: Search = async function* (range) {
    try {
      yield* searchLogs(readingCluster(request), { ...queryOf(query), ...range }, options);
    } catch (error) {
      if (!hasClientCode(error, 'not-found')) throw explained(error);
      // Beside a line that was found, it only means that a removed service has no more.
      if ((before ?? after) === undefined) notes.add(error.message);
    }
  };
  const range = {
    ...(head !== undefined && { tail: undefined }),
    ...(after && { sinceMs: after.timeUs / 1000 }),
  };
  const lines = await (before
    ? linesBefore(search, before, query.tail)
    : firstLines(search(range), head, after));
  return { lines, notes: [...notes] };
}

export class LogFrames implements FrameSource {
  readonly #request: ConsoleRequest;
  readonly #wake: () => void;
  readonly #taken = new Alarm();
  #pending = '';
  #failure: { readonly error: unknown } | undefined;
  #isGathering = false;
  #isLive = false;
  #staleSinceMs: number | undefined;

  constructor(
    request: ConsoleRequest,
    query: Parsed<'logs'> & { follow: boolean },
    wake: () => void,
  ) {
    this.#request = request;
    this.#wake = wake;
    request.signal.addEventListener('abort', this.#taken.ring);
    this.#run({ ...queryOf(query), follow: query.follow }).catch((error: unknown) => {
      this.#failure = { error: explained(error) };
      wake();
    });
  }

  take(): string {
    const text = this.#pending;
    if (text === '' && this.#failure !== undefined) throw this.#failure.error;
    this.#pending = '';
    this.#taken.ring();
    return text;
  }

  #add(text: string): void {
    this.#pending += text;
    if (!this.#isLive) return this.#wake();
    if (this.#isGathering) return;
    this.#isGathering = true;
    setTimeout(() => {
      this.#isGathering = false;
      this.#wake();
    }, GATHER_MS);
  }

  /** Once the past has been sent, the library reconnects by itself and repeats no line. */
  async #run(query: LogQuery): Promise<void> {
    for (;;) {
      try {
        return await this.#search(query);
      } catch (error) {
        if (hasClientCode(error, 'not-found')) {
          const end = this.#isLive ? '' : frame({ type: 'caught-up' });
          return this.#add(frame({ type: 'note', text: clipped(error.message) }) + end);
        }
        if (this.#isLive || !isGone(error)) throw error;
        this.#staleSinceMs ??= Date.now();
        this.#add(frame({ type: 'stale', since: this.#staleSinceMs, reason: error.message }));
      }
      await sleep(RETRY_MS, undefined, { signal: this.#request.signal });
    }
  }

  async #search(query: LogQuery): Promise<void> {
    const { signal } = this.#request;
    const onNote = (text: string): void => this.#add(frame({ type: 'note', text: clipped(text) }));
    const onCaughtUp = (): void => {
      if (this.#staleSinceMs !== undefined) this.#add(frame({ type: 'fresh' }));
      this.#add(frame({ type: 'caught-up' }));
      this.#isLive = true;
    };
    const options = { signal, onNote, onCaughtUp };
    for await (const batch of searchLogs(readingCluster(this.#request), query, options)) {
      for (let at = 0; at < batch.length; at += FRAME_LINES_MAX) {
        this.#add(
          frame({ type: 'lines', lines: batch.slice(at, at + FRAME_LINES_MAX).map(rowOf) }),
        );
        while (this.#pending.length > PENDING_MAX && !signal.aborted) await this.#taken.wait();
      }
    }
  }
}
