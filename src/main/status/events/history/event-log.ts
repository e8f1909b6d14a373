/**
 * A bounded, encrypted log of events in a directory of segment files. `append` only queues, and the files are
 * written later without a sync, so recording never delays a commit.
 *
 * A record is its length (u32), its number of events (u32), the time of writing (f64), and encrypted `StoredEvents`.
 */
import { appendFile, mkdir, readdir, readFile, rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { whyOf } from '../../../../shared/kit/why.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { HistoryEvent, StoredEvents } from '../../../../shared/wire/gen/events.ts';
import type { Log } from '../../../log.ts';
import { type Cipher, DecryptError } from '../../../cluster/raft/log/cipher.ts';

const DAY_MS = 86_400_000;
const AGE_MAX_MS = 14 * DAY_MS;
const BYTES_MAX = 64 << 20;
/** Old events are dropped a segment at a time. */
const SEGMENTS = 20;
const HEAD_BYTES = 16;
const EVENTS_PER_RECORD = 500;
const QUEUED_MAX = 20_000;
const FLUSH_MS = 200;
const PRUNE_MS = 3_600_000;

export type EventLogOptions = {
  readonly directory: string;
  readonly cipher: Cipher;
  readonly eventsMax: number;
  readonly nowMs: () => number;
  readonly log: Log;
};

type Segment = {
  readonly number: number;
  readonly firstMs: number;
  lastMs: number;
  events: number;
  bytes: number;
};

type RawRecord = { readonly events: number; readonly atMs: number; readonly body: Buffer };

/** Stands for events before `atMs` that are missing. */
export const gapEvent = (reason: string, atMs: number): HistoryEvent =>
  HistoryEvent.create({
    kind: 'gap',
    action: 'missing',
    attributes: { reason },
    time: timestampOf(atMs),
  });

/** Ends before a record that was not written completely. */
function* recordsIn(file: Buffer): Generator<RawRecord> {
  for (let at = 0; at + HEAD_BYTES <= file.length;) {
    const end = at + HEAD_BYTES + file.readUInt32LE(at);
    if (end > file.length || end === at + HEAD_BYTES) return;
    const body = file.subarray(at + HEAD_BYTES, end);
    yield { events: file.readUInt32LE(at + 4), atMs: file.readDoubleLE(at + 8), body };
    at = end;
  }
}

const sum = (segments: readonly Segment[], field: 'events' | 'bytes'): number =>
  segments.reduce((total, segment) => total + segment[field], 0);

export class EventLog {
  /** The raft index up to which changes have been appended. It is stored with the events; 0 in a new log. */
  index = 0;
  readonly #options: EventLogOptions;
  readonly #segments: Segment[] = [];
  /** An event stays here until its segment counts it. */
  readonly #queued: HistoryEvent[] = [];
  #storedIndex = 0;
  #nextNumber = 0;
  /** False when the last segment may end in a partial record. */
  #isAppendable = false;
  #isFailing = false;
  #isClosed = false;
  #flushTimer: NodeJS.Timeout | undefined;
  #pruneTimer: NodeJS.Timeout | undefined;
  #flushing: Promise<void> = Promise.resolve();

  constructor(options: EventLogOptions) {
    this.#options = options;
  }

  /** Never rejects: a manager must start without its history. */
  async open(): Promise<void> {
    const { directory, log, nowMs } = this.#options;
    this.#pruneTimer = setInterval(() => void this.flush(), PRUNE_MS);
    try {
      await mkdir(directory, { recursive: true, mode: 0o700 });
      const names = (await readdir(directory)).filter((name) => /^\d{10}\.log$/.test(name));
      const numbers = names.map((name) => Number.parseInt(name, 10)).toSorted((a, b) => a - b);
      this.#nextNumber = (numbers.at(-1) ?? -1) + 1;
      for (const number of numbers) await this.#load(number);
    } catch (error) {
      log.warn({ error, directory }, 'cannot read the stored events');
      this.#isAppendable = false;
      this.append([gapEvent('the stored events could not be read', nowMs())]);
    }
    this.#storedIndex = this.index;
    await this.flush();
  }

  append(events: readonly HistoryEvent[]): void {
    if (this.#isClosed) return;
    const last = this.#queued.at(-1);
    if (this.#queued.length < QUEUED_MAX) this.#queued.push(...events);
    else if (last?.kind !== 'gap') {
      this.#queued.push(gapEvent('the disk was full or too slow', this.#options.nowMs()));
    }
    this.#flushTimer ??= setTimeout(() => void this.flush(), FLUSH_MS);
  }

  /** Never rejects. Events that cannot be written stay queued. */
  flush(): Promise<void> {
    clearTimeout(this.#flushTimer);
    this.#flushTimer = undefined;
    return (this.#flushing = this.#flushing.then(() => this.#flush()));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearInterval(this.#pruneTimer);
    await this.flush();
  }

  /**
   * The events that were appended before this call, in batches. Segments that were last written before `sinceMs`
   * are skipped; the caller filters the rest.
   */
  read(sinceMs: number): AsyncIterable<readonly HistoryEvent[]> {
    const segments = this.#segments.map((segment) => ({ ...segment }));
    return this.#read(segments, [...this.#queued], sinceMs);
  }

  async *#read(
    segments: readonly Segment[],
    queued: readonly HistoryEvent[],
    sinceMs: number,
  ): AsyncGenerator<readonly HistoryEvent[]> {
    const [oldest] = segments;
    if (oldest !== undefined && oldest.number > 0) {
      yield [gapEvent('older events are no longer kept', oldest.firstMs)];
    }
    for (const segment of segments) {
      if (segment.lastMs >= sinceMs) yield* this.#readSegment(segment);
    }
    for (let at = 0; at < queued.length; at += EVENTS_PER_RECORD) {
      yield queued.slice(at, at + EVENTS_PER_RECORD);
    }
  }

  async *#readSegment(segment: Segment): AsyncGenerator<readonly HistoryEvent[]> {
    let file: Buffer;
    try {
      file = await readFile(this.#pathOf(segment.number));
    } catch (error) {
      yield [gapEvent(`a file of events could not be read: ${whyOf(error)}`, segment.lastMs)];
      return;
    }
    let batch: HistoryEvent[] = [];
    let missing = segment.events;
    for (const record of recordsIn(file.subarray(0, segment.bytes))) {
      const events = this.#decrypt(segment.number, record)?.events ?? [];
      missing -= events.length;
      batch.push(...events);
      if (batch.length < EVENTS_PER_RECORD) continue;
      yield batch;
      batch = [];
      await nextTurn();
    }
    if (missing > 0) batch.push(gapEvent('a file of events is damaged', segment.lastMs));
    yield batch;
  }

  #pathOf(number: number): string {
    return join(this.#options.directory, `${String(number).padStart(10, '0')}.log`);
  }

  /** Undefined for a record that is damaged or has another key. */
  #decrypt(number: number, { body }: RawRecord): StoredEvents | undefined {
    try {
      return StoredEvents.decode(this.#options.cipher.open(`events/${number}`, body));
    } catch (error) {
      if (error instanceof DecryptError) return undefined;
      throw error;
    }
  }

  async #load(number: number): Promise<void> {
    const path = this.#pathOf(number);
    const file = await readFile(path);
    const records = [...recordsIn(file)];
    const now = this.#options.nowMs();
    // The heads of records are not authenticated, so damage must not keep a segment for ever.
    const timeOf = (record?: RawRecord): number =>
      record !== undefined && record.atMs > 0 && record.atMs < now ? record.atMs : now;
    const last = records.at(-1);
    const [firstMs, lastMs] = [timeOf(records[0]), timeOf(last)];
    const segment = { number, firstMs, lastMs, events: 0, bytes: 0 };
    for (const { events, body } of records) {
      segment.events += Math.min(events, EVENTS_PER_RECORD);
      segment.bytes += HEAD_BYTES + body.length;
    }
    this.#segments.push(segment);
    if (segment.bytes < file.length) {
      await truncate(path, segment.bytes);
      this.append([gapEvent('a file of events was incomplete', now)]);
    }
    const stored = last && this.#decrypt(number, last);
    this.index = stored?.index ?? this.index;
    this.#isAppendable = stored !== undefined;
  }

  async #flush(): Promise<void> {
    const { directory, log } = this.#options;
    try {
      await this.#prune();
      for (let left = this.#queued.length; left > 0 || this.#isIndexDue();) {
        left -= await this.#writeRecord();
      }
      await this.#prune();
      this.#isFailing = false;
    } catch (error) {
      if (!this.#isFailing) log.warn({ error, directory }, 'cannot store events; retrying');
      this.#isFailing = true;
    }
  }

  /** At a clean stop, so that the next start reports no gap; and before the last segment expires. */
  #isIndexDue(): boolean {
    const lastMs = this.#segments.at(-1)?.lastMs ?? Infinity;
    const isExpired = this.#options.nowMs() - lastMs > AGE_MAX_MS;
    return isExpired || (this.#isClosed && this.#storedIndex !== this.index);
  }

  /** @returns the number of events written */
  async #writeRecord(): Promise<number> {
    const { cipher, nowMs } = this.#options;
    const now = nowMs();
    const segment = this.#writableSegment(now);
    const events = this.#queued.slice(0, EVENTS_PER_RECORD);
    const index = events.length === this.#queued.length ? this.index : this.#storedIndex;
    const body = cipher.encrypt(`events/${segment.number}`, StoredEvents.encode({ events, index }));
    const head = Buffer.alloc(HEAD_BYTES);
    head.writeUInt32LE(body.length, 0);
    head.writeUInt32LE(events.length, 4);
    head.writeDoubleLE(now, 8);
    const path = this.#pathOf(segment.number);
    if (this.#isFailing) await this.#repair(path, segment);
    await appendFile(path, Buffer.concat([head, body]), { mode: 0o600 });
    this.#isFailing = false;
    this.#queued.splice(0, events.length);
    this.#storedIndex = index;
    segment.events += events.length;
    segment.bytes += HEAD_BYTES + body.length;
    segment.lastMs = now;
    return events.length;
  }

  /** Removes what a failed write has left. */
  async #repair(path: string, { bytes }: Segment): Promise<void> {
    await mkdir(this.#options.directory, { recursive: true, mode: 0o700 });
    await appendFile(path, '', { mode: 0o600 });
    await truncate(path, bytes);
  }

  #writableSegment(now: number): Segment {
    const last = this.#segments.at(-1);
    const hasRoom =
      last !== undefined &&
      last.events < this.#options.eventsMax / SEGMENTS &&
      last.bytes < BYTES_MAX / SEGMENTS &&
      now - last.firstMs < DAY_MS;
    if (hasRoom && this.#isAppendable) return last;
    const segment = { number: this.#nextNumber++, firstMs: now, lastMs: now, events: 0, bytes: 0 };
    this.#segments.push(segment);
    this.#isAppendable = true;
    return segment;
  }

  async #prune(): Promise<void> {
    const { eventsMax, nowMs } = this.#options;
    const segments = this.#segments;
    for (
      let [oldest] = segments;
      oldest !== undefined && segments.length > 1;
      [oldest] = segments
    ) {
      const isFull = sum(segments, 'events') > eventsMax || sum(segments, 'bytes') > BYTES_MAX;
      if (!isFull && nowMs() - oldest.lastMs <= AGE_MAX_MS) return;
      segments.shift();
      await rm(this.#pathOf(oldest.number), { force: true });
    }
  }
}
