/** `GET /events`: the past of the cluster and of the engine in time order, then the new events of both. */
import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import type { ClusterEvent, ListEventsResponse } from '../../../../shared/wire/gen/events.ts';
import { ApiError, isWorker } from '../errors.ts';
import {
  clusterLine,
  engineEvents,
  type EventLine,
  followEngine,
  matches,
  wantsEngine,
} from './event-sources.ts';
import type { Filters } from './filters.ts';
import { type Context, type Request, type Route, TO_ENGINE } from '../handler.ts';
import { LIMITS } from '../limits.ts';
import type { Query } from '../query.ts';
import { type Response, stream } from '../responses.ts';
import { parseUnixTime, timestampAt } from './unix-time.ts';

const NANOS_PER_MS = 1_000_000n;
const TIMER_MAX_MS = 2 ** 31 - 1;

const linesOf = (events: readonly ClusterEvent[], filters: Filters): EventLine[] =>
  events.filter((event) => matches(filters, event)).map(clusterLine);

async function pastOf(messages: AsyncIterator<ListEventsResponse>): Promise<ClusterEvent[]> {
  const events: ClusterEvent[] = [];
  for (;;) {
    const { done, value } = await messages.next();
    if (done === true) return events;
    events.push(...value.events);
    if (value.endOfPast) return events;
  }
}

async function* followCluster(
  messages: AsyncIterator<ListEventsResponse>,
  filters: Filters,
): AsyncGenerator<EventLine, void> {
  for await (const { events } of { [Symbol.asyncIterator]: () => messages }) {
    yield* linesOf(events, filters);
  }
}

type Merge = {
  readonly past: readonly EventLine[];
  readonly sources: readonly AsyncIterable<EventLine>[];
  readonly isWanted: (event: EventLine) => boolean;
  /** Ends the sources, and with them the response. */
  readonly signal: AbortSignal;
};

/** A source that fails before the signal is aborted breaks the connection, so the client notices the gap. */
async function* merged({
  past,
  sources,
  isWanted,
  signal,
}: Merge): AsyncGenerator<string | Buffer> {
  for (const event of past) if (isWanted(event)) yield event.line;
  const lines = new PassThrough();
  const copy = async (source: AsyncIterable<EventLine>): Promise<void> => {
    try {
      for await (const event of source) {
        if (isWanted(event) && !lines.write(event.line)) await once(lines, 'drain', { signal });
      }
    } catch (error) {
      if (!signal.aborted) lines.destroy(error instanceof Error ? error : new Error(String(error)));
    }
  };
  void Promise.all(sources.map(copy)).then(() => lines.end());
  yield* lines;
}

type Period = { readonly since: bigint | undefined; readonly until: bigint | undefined };

/** As in Docker, `until` without `since` includes all past events. */
function periodOf(query: Query): Period {
  const until = parseUnixTime(query.get('until'));
  const since = parseUnixTime(query.get('since'));
  if (until === undefined) return { since, until };
  if (since !== undefined && since > until) {
    const times = `\`since\` time (${query.get('since')}) cannot be after \`until\` time`;
    throw new ApiError(400, `${times} (${query.get('until')})`);
  }
  return { since: since ?? 0n, until };
}

/** A time beyond the range of a timer, 24 days, is treated as none. */
function abortAt(end: AbortController, leftNanos: bigint): void {
  const leftMs = Math.max(0, Number(leftNanos / NANOS_PER_MS) + 1);
  if (leftMs > TIMER_MAX_MS) return;
  const timer = setTimeout(() => end.abort(), leftMs);
  end.signal.addEventListener('abort', () => clearTimeout(timer), { once: true });
}

let readOnlyStreams = 0;

/** Counts the request until its response closes. @throws ApiError 503 */
function countReadOnlyStream({ signal }: Request): void {
  if (readOnlyStreams >= LIMITS.readOnlyEventStreams) {
    throw new ApiError(
      503,
      `cannot send events: read-only sockets already have their limit of ${LIMITS.readOnlyEventStreams} event streams`,
    );
  }
  readOnlyStreams += 1;
  signal.addEventListener('abort', () => (readOnlyStreams -= 1), { once: true });
}

async function listEvents(
  request: Request,
  context: Context,
): Promise<Response | typeof TO_ENGINE> {
  if (isWorker(context.node())) return TO_ENGINE;
  const { query, version } = request;
  const { events, clock } = context.cluster;
  const filters = query.filters();
  const { since, until } = periodOf(query);
  const nowNanos = (): bigint => BigInt(Math.floor(clock.nowMs())) * NANOS_PER_MS;
  const now = nowNanos();
  const follow = until === undefined || until > now;
  const end = new AbortController();
  const { signal } = end;
  request.signal.throwIfAborted();
  if (request.readOnly) countReadOnlyStream(request);
  request.signal.addEventListener('abort', () => end.abort(), { once: true });

  const call = { follow, since: since === undefined ? undefined : timestampAt(since) };
  const messages = events.ListEvents(call, { signal })[Symbol.asyncIterator]();
  const past = linesOf(await pastOf(messages), filters);
  const sources = follow ? [followCluster(messages, filters)] : [];
  if (wantsEngine(filters)) {
    const ofEngine = { signal, version, filters: query.get('filters') };
    if (since !== undefined && since < now) {
      past.push(
        ...(await Array.fromAsync(engineEvents(context, { ...ofEngine, since, until: now }))),
      );
    }
    if (follow) sources.push(followEngine(context, { ...ofEngine, since: now + 1n }));
  }
  if (follow && until !== undefined) abortAt(end, until - nowNanos());
  past.sort((a, b) => Number(a.nanos - b.nanos));
  const isWanted = ({ nanos }: EventLine): boolean => until === undefined || nanos <= until;
  return stream('application/json', merged({ past, sources, isWanted, signal }));
}

export const EVENT_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/events', handle: listEvents, readOnly: true, anyNode: true },
];
