/** The two sources of `/events`: the cluster, and the machine's engine for containers, images and volumes. */
import { nanosOf } from '../../../../shared/model/time.ts';
import type { ClusterEvent } from '../../../../shared/wire/gen/events.ts';
import { ApiError } from '../errors.ts';
import type { Filters } from './filters.ts';
import type { Context, EngineCall } from '../handler.ts';
import { fieldOf } from '../engine/local-engine.ts';
import { parseJson } from '../parse-json.ts';
import { jsonLine } from '../responses.ts';
import { formatUnixTime } from './unix-time.ts';

export type EventLine = { readonly nanos: bigint; readonly line: string };

/** Each of these filters matches the start of the id or the name of an event of any type, as in Docker. */
const BY_NAME = [
  'config',
  'container',
  'daemon',
  'network',
  'node',
  'plugin',
  'secret',
  'service',
  'volume',
];
const CLUSTER_ONLY_TYPES = new Set(['config', 'node', 'secret', 'service']);
const ENGINE_RETRY_MS = 2000;

export function matches(filters: Filters, event: ClusterEvent): boolean {
  const names = [event.objectId, event.attributes['name'] ?? ''];
  const allows = (key: string, test: (value: string) => boolean): boolean =>
    filters.get(key).length === 0 || filters.get(key).some(test);
  return (
    allows('type', (type) => type === event.kind) &&
    allows('event', (action) => action === event.action) &&
    allows('scope', (scope) => scope === 'swarm') &&
    allows('image', (image) => image === event.objectId) &&
    BY_NAME.every((key) => allows(key, (start) => names.some((name) => name.startsWith(start)))) &&
    filters.matchesLabels('label', event.attributes)
  );
}

export function clusterLine({ kind, action, objectId, attributes, time }: ClusterEvent): EventLine {
  const nanos = nanosOf(time);
  const sorted = Object.entries(attributes).toSorted(([a], [b]) => (a < b ? -1 : 1));
  const line = jsonLine({
    Type: kind,
    Action: action,
    Actor: { ID: objectId, Attributes: Object.fromEntries(sorted) },
    scope: 'swarm',
    time: time.seconds,
    timeNano: JSON.rawJSON(String(nanos)),
  });
  return { nanos, line };
}

/** False if the filters exclude every event of the engine. The request then does not depend on it. */
export function wantsEngine(filters: Filters): boolean {
  const [types, scopes] = [filters.get('type'), filters.get('scope')];
  return (
    (types.length === 0 || types.some((type) => !CLUSTER_ONLY_TYPES.has(type))) &&
    (scopes.length === 0 || scopes.includes('local'))
  );
}

export type EngineQuery = EngineCall & {
  /** As the client sent them. */
  readonly filters: string;
  readonly since: bigint;
  readonly until?: bigint;
};

/** One request for the engine's events. Empty if no engine is running. */
export async function* engineEvents(
  { engine }: Context,
  { filters, since, until, ...call }: EngineQuery,
): AsyncGenerator<EventLine, void> {
  const query = new URLSearchParams({ filters, since: formatUnixTime(since) });
  if (until !== undefined) query.set('until', formatUnixTime(until));
  const input = await engine.stream(`/events?${query.toString()}`, call);
  if (input === undefined) return;
  let incomplete = '';
  for await (const chunk of input.setEncoding('utf8')) {
    const lines = `${incomplete}${String(chunk)}`.split('\n');
    incomplete = lines.pop() ?? '';
    for (const line of lines) {
      const event = parseJson(line);
      // An engine that is a manager of this cluster repeats the cluster's events.
      if (fieldOf(event, 'scope') === 'swarm') continue;
      yield { nanos: BigInt(String(fieldOf(event, 'timeNano'))), line: `${line}\n` };
    }
  }
}

/** The engine is stopping, starting or gone; any other error ends the client's stream. */
const isOutage = (error: unknown): boolean =>
  error instanceof ApiError
    ? error.status >= 500
    : error instanceof Error && 'code' in error && error.code === 'ECONNRESET';

/** Follows the engine's events across its restarts, until the signal is aborted. */
export async function* followEngine(
  context: Context,
  query: EngineQuery,
): AsyncGenerator<EventLine, never> {
  for (let { since } = query; ; await context.cluster.clock.sleep(ENGINE_RETRY_MS, query.signal)) {
    try {
      for await (const event of engineEvents(context, { ...query, since })) {
        since = event.nanos + 1n;
        yield event;
      }
    } catch (error) {
      if (!isOutage(error)) throw error;
    }
  }
}
