/** Finds the requests that worked before and now fail, in the records of all entry nodes (PRB50). */
import { ALL_PAGES, FAILING } from './response-samples.ts';
import type { BrokenRequest, KnownRequest, ServiceSamples } from '../../wire/gen/edge.ts';

/** Failures between successes, as from one broken replica, need more evidence. */
const INTERMITTENT = { times: 15, ms: 30_000 } as const;
/** So many different requests confirm each other, even if each has failed only once. */
const TOGETHER = 5;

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
  const unused = { release: 0, changedServices: [] };
  return { name, method, path, status, timedOut, ...ages, confirmed, ...unused };
}

/** Requests that confirm each other take the name and the times of all pages, so that they also recover together. */
function judgeTogether(all: readonly Broken[]): Broken[] {
  const pages = all.find(({ name }) => name === ALL_PAGES);
  const single = all.filter((each) => each !== pages);
  if (pages?.confirmed !== true) return single;
  const { name, firstAgeMs, lastAgeMs } = pages;
  const failing = single.filter((each) => each.lastAgeMs <= Math.min(firstAgeMs, each.goodAgeMs));
  if (failing.length < TOGETHER) return single;
  const shared = { name, firstAgeMs, lastAgeMs, confirmed: true };
  return single.map((each) =>
    failing.includes(each) && !each.confirmed ? { ...each, ...shared } : each,
  );
}

/** The confirmed ones first. */
export function brokenRequests(parts: readonly ServiceSamples[], serviceId: string): Broken[] {
  const requests = parts.flatMap((part) => (part.serviceId === serviceId ? part.requests : []));
  const judged = [...Map.groupBy(requests, ({ name }) => name).values()].flatMap(judge);
  return judgeTogether(judged).toSorted(
    (a, b) => Number(b.confirmed) - Number(a.confirmed) || (brokenText(a) < brokenText(b) ? -1 : 1),
  );
}
