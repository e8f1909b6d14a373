/** Whether services serve, in the words of lists and of `service ps`. */
import type { Diagnosis } from '../../../shared/client/diagnosis/diagnosis.ts';
import { type JobRun, nextRunMs } from '../../../shared/client/text/job-results.ts';
import type { ServiceRow } from '../../../shared/client/lists.ts';
import type { Condition } from '../../../shared/client/service-conditions.ts';
import { stateOf } from '../../../shared/client/text/service-text.ts';
import { printedLines } from '../../../shared/kit/message-lines.ts';
import type { ServiceState } from '../../../shared/model/services/service-condition.ts';
import { type Json, timeText } from '../../../shared/spec/message-json.ts';
import { ageText } from './age.ts';

type Endpoint = Condition['endpoints'][number];

const NAMED_MAX = 3;

const someOf = (texts: readonly string[]): readonly string[] =>
  texts.length > NAMED_MAX
    ? [...texts.slice(0, NAMED_MAX), `${texts.length - NAMED_MAX} more`]
    : texts;

const withNotes = (word: string, notes: readonly string[], gap = '; '): string =>
  notes.length === 0 ? word : `${word} (${notes.join(gap)})`;

/** A port by its published number: the list has a column with the rest. */
const shortName = ({ kind, name }: Endpoint): string =>
  kind === 'port' ? `port ${/([\d-]+)->/.exec(name)?.[1] ?? name}` : name;

export const endpointText = ({ kind, name, state, reason }: Endpoint): string =>
  `${kind} ${name} ${state === 'unchecked' ? 'is unchecked' : state}${reason && `: ${reason}`}`;

/** The endpoints that fail although tasks serve, apart from the ports that `explained` is about. */
export function failingLines(
  condition: Condition | undefined,
  explained: readonly Diagnosis[],
): string {
  if (condition === undefined || condition.ready === 0) return '';
  const skipsPorts = explained.some(({ code }) => code === 'port-not-served');
  const failing = condition.endpoints.filter(
    ({ kind, state }) => state === 'fails' && !(skipsPorts && kind === 'port'),
  );
  return printedLines(failing.map((endpoint) => `${condition.name}: ${endpointText(endpoint)}`));
}

function runText({ result, atMs }: JobRun, nowMs: number): string {
  if (result === 'never-run') return 'never run';
  if (atMs === undefined) return result;
  const age = ageText(nowMs - atMs);
  if (result === 'retrying') return `failed ${age} ago, retrying`;
  return result === 'running' || result === 'waiting'
    ? `${result} for ${age}`
    : `${result} ${age} ago`;
}

/** Such as `degraded (port-closed; port 8080 fails)` or `idle (succeeded 3 hours ago; next run in 21 hours)`. */
export function stateText(row: ServiceRow, nowMs: number): string {
  const { condition, lastRun } = row;
  const state = stateOf(row);
  if (lastRun !== undefined) {
    const nextMs = nextRunMs(row.service, nowMs);
    const next = nextMs === undefined ? [] : [`next run in ${ageText(nextMs - nowMs)}`];
    return withNotes(state, [runText(lastRun, nowMs), ...next]);
  }
  if (condition === undefined) return state;
  const causes = state === 'degraded' || state === 'down' ? condition.causes.slice(0, 1) : [];
  // Without a task, no endpoint can answer.
  const doubtful = condition.endpoints
    .filter((endpoint) => condition.ready > 0 && endpoint.state !== 'answers')
    .toSorted((a, b) => Number(b.state === 'fails') - Number(a.state === 'fails'))
    .map((endpoint) => `${shortName(endpoint)} ${endpoint.state}`);
  return withNotes(state, [...causes.map(({ code }) => code), ...someOf(doubtful)]);
}

const isoText = (ms: number | undefined): string | null =>
  ms === undefined ? null : new Date(ms).toISOString();

/** The endpoints and causes are null if the manager does not report them. */
export function stateJson(row: ServiceRow, nowMs: number): Readonly<Record<string, Json>> {
  const { condition, lastRun } = row;
  return {
    state: stateOf(row),
    endpoints:
      condition?.endpoints.map(({ kind, name, state, at, reason }) => ({
        kind,
        name,
        state,
        at: at === undefined ? null : timeText(at),
        reason: reason || null,
      })) ?? null,
    causes:
      condition?.causes.map(({ code, reason, command }) => ({ code, reason, command })) ?? null,
    lastRun: lastRun
      ? { result: lastRun.result, at: isoText(lastRun.atMs), error: lastRun.error || null }
      : null,
    nextRunAt: isoText(nextRunMs(row.service, nowMs)),
  };
}

const WORST_FIRST: readonly ServiceState[] = [
  'down',
  'degraded',
  'changing',
  'unknown',
  'serving',
  'idle',
];

/** The worst state of a stack's services, and the same with the names of the services that have it. */
export function stackState(conditions: readonly (Condition | undefined)[]): {
  readonly state: ServiceState;
  readonly text: string;
} {
  const byState = Map.groupBy(conditions, (condition) => condition?.state ?? 'unknown');
  const state = WORST_FIRST.find((each) => byState.has(each)) ?? 'unknown';
  const named = state === 'serving' || state === 'idle' ? [] : (byState.get(state) ?? []);
  const names = named.flatMap((condition) => condition?.name ?? []).toSorted();
  return { state, text: withNotes(state, someOf(names), ', ') };
}
