/** Finds the requests that worked before and now fail, in the records of all entry nodes (PRB50). */
import { FAILING } from './response-samples.ts';
import type { BrokenRequest, KnownRequest, ServiceSamples } from '../wire/gen/edge.ts';

/** Failures between successes, as from one broken replica, need more evidence. */
const INTERMITTENT = { times: 15, ms: 30_000 } as const;

export type Broken = BrokenRequest & Pick<KnownRequest, 'name' | 'goodAgeMs' | 'timedOut'>;

export const brokenText = ({ method, path, status }: BrokenRequest): string =>
  `${method} ${path} (${status || 'no response'})`;

function judge(all: readonly KnownRequest[]): Broken | [] {
  const goodAgeMs = Math.min(...all.map((each) => each.goodAgeMs));
  const failing = all
    .filter(({ clients }) => clients.length > 0)
    .filter(({ lastAgeMs, repeats }) => lastAgeMs <= goodAgeMs + (repeats > 0 ? FAILING.ms : 0))
    .toSorted((a, b) => a.lastAgeMs - b.lastAgeMs);
  const [latest] = failing;
  const isCredible =
    failing.some(({ familiar }) => familiar) ||
    new Set(failing.flatMap(({ clients }) => clients)).size >= FAILING.clients;
  if (latest === undefined || !isCredible) return [];
  const { name, status, timedOut, lastAgeMs } = latest;
  const sum = (key: 'inRow' | 'repeats'): number => failing.reduce((n, each) => n + each[key], 0);
  const oldestMs = Math.max(...failing.map((each) => each.firstAgeMs));
  const rowAgeMs = Math.min(oldestMs, goodAgeMs);
  const failsAlways = sum('inRow') >= FAILING.times && rowAgeMs - lastAgeMs >= FAILING.ms;
  const failsOften =
    sum('repeats') >= INTERMITTENT.times && oldestMs - lastAgeMs >= INTERMITTENT.ms;
  const [method = '', path = ''] = name.split(' ');
  const ages = { goodAgeMs, firstAgeMs: failsAlways ? rowAgeMs : oldestMs, lastAgeMs };
  const confirmed = failsAlways || failsOften;
  const unblamed = { release: 0, changedServices: [] };
  return { name, method, path, status, timedOut, ...ages, confirmed, ...unblamed };
}

/** The confirmed ones first. */
export function brokenRequests(parts: readonly ServiceSamples[], serviceId: string): Broken[] {
  const requests = parts.flatMap((part) => (part.serviceId === serviceId ? part.requests : []));
  return [...Map.groupBy(requests, ({ name }) => name).values()]
    .flatMap(judge)
    .toSorted((a, b) => Number(b.confirmed) - Number(a.confirmed) || (a.name < b.name ? -1 : 1));
}
