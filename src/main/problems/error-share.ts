/** Judges the samples of a service's responses from all entry nodes (PRB50, PRB51). Pure. */
import { SAMPLES } from '../../shared/model/response-samples.ts';
import type { ResponseSample } from '../../shared/wire/gen/edge.ts';

type Samples = readonly ResponseSample[];

const SHARE = { nearlyAll: 0.9, high: 0.25, most: 0.5, low: 0.1 } as const;
const LASTING = { periods: 3, ms: 60_000 } as const;
const RECENT_MS = 60_000;
/** Fewer different requests may be those of a monitor. */
const REQUESTS_MIN = 3;

export const failedOf = (samples: Samples): Samples => samples.filter(({ failed }) => failed);

export const shareOf = (samples: Samples): number =>
  failedOf(samples).length / Math.max(1, samples.length);

/** A client that repeats a request counts once for each result. */
const distinct = (samples: Samples): Samples => [
  ...new Map(samples.map((each) => [`${each.client} ${each.path} ${each.failed}`, each])).values(),
];

function withoutWorst(samples: Samples, key: 'client' | 'path'): Samples {
  const groups = [...Map.groupBy(failedOf(samples), (each) => each[key])];
  const [worst] = groups.toSorted(([, a], [, b]) => b.length - a.length)[0] ?? [];
  return samples.filter((each) => each[key] !== worst);
}

/** What one visitor and one broken path cannot explain. */
const unexplained = (samples: Samples): Samples =>
  withoutWorst(withoutWorst(samples, 'client'), 'path');

/** The distinct samples since the errors began; undefined unless their share has been high for a minute. */
export function lastingErrors(samples: Samples): Samples | undefined {
  const periods = Map.groupBy(samples, ({ ageMs }) => Math.floor(ageMs / SAMPLES.periodMs));
  const bad = [...periods.values()].filter((period) => shareOf(period) >= SHARE.high);
  if (bad.length < LASTING.periods) return undefined;
  const ages = bad.flatMap(failedOf).map(({ ageMs }) => ageMs);
  const oldestMs = ages.reduce((a, b) => Math.max(a, b));
  if (ages.every((ageMs) => oldestMs - ageMs < LASTING.ms)) return undefined;
  const since = distinct(samples.filter(({ ageMs }) => ageMs <= oldestMs));
  return shareOf(since) >= SHARE.high ? since : undefined;
}

export const areNearlyAllFailed = (samples: Samples): boolean =>
  shareOf(samples) >= SHARE.nearlyAll;

/** What is known besides the samples. */
export type Witnesses = {
  /** Skein's own request gets a 5xx or hangs. */
  readonly checkFails: boolean;
  /** The hashes of paths that have succeeded before. */
  readonly onceGoodPaths: ReadonlySet<number>;
};

export const pathsOf = (samples: Samples): ReadonlySet<number> =>
  new Set(samples.map(({ path }) => path));

/** Skein's own request fails, or several paths have stopped working and at most one still works. */
function rulesOutVisitor(samples: Samples, { checkFails, onceGoodPaths }: Witnesses): boolean {
  const working = pathsOf(samples.filter(({ failed }) => !failed));
  const stopped = pathsOf(samples).difference(working).intersection(onceGoodPaths);
  return checkFails || (stopped.size >= REQUESTS_MIN && working.size <= 1);
}

/** What one broken path cannot explain. If only one path is requested, it is the whole site. */
const beyondOnePath = (samples: Samples): Samples =>
  pathsOf(samples).size > 1 ? withoutWorst(samples, 'path') : samples;

export function isWidespread(lasting: Samples, witnesses: Witnesses): boolean {
  if (rulesOutVisitor(lasting, witnesses) && shareOf(beyondOnePath(lasting)) >= SHARE.most)
    return true;
  const rest = unexplained(lasting);
  return failedOf(rest).length >= REQUESTS_MIN && shareOf(rest) >= SHARE.high;
}

export type Signs = Witnesses & {
  /** The hashes of the paths that have failed. */
  readonly failedPaths: ReadonlySet<number>;
  /** Something other than the samples shows a repair. */
  readonly isRepaired: boolean;
};

/** No path has failed, or only one during a minute or more. */
function isAtMostOnePath(samples: Samples): boolean {
  const { size } = pathsOf(failedOf(samples));
  return size === 0 || (size === 1 && samples.some(({ ageMs }) => ageMs >= LASTING.ms));
}

/** A lack of requests is no recovery. Without another sign of a repair, the last minute with requests decides. */
export function hasRecovered(samples: Samples, signs: Signs): boolean {
  const endMs = signs.isRepaired
    ? 0
    : samples.reduce((ms, { ageMs }) => Math.min(ms, ageMs), Infinity);
  // Part of that minute has expired, and the rest may mislead.
  if (endMs + RECENT_MS > SAMPLES.periods * SAMPLES.periodMs) return false;
  const recent = distinct(samples.filter(({ ageMs }) => ageMs < endMs + RECENT_MS));
  const judged = rulesOutVisitor(recent, signs) ? beyondOnePath(recent) : unexplained(recent);
  if (shareOf(judged) >= SHARE.low) return false;
  const stillFailing = pathsOf(failedOf(recent));
  const good = recent.filter(({ path }) => !stillFailing.has(path));
  return (
    signs.isRepaired ||
    good.length >= REQUESTS_MIN ||
    good.some(({ path }) => signs.failedPaths.has(path)) ||
    (good.length > 0 && isAtMostOnePath(samples))
  );
}
