/** Judges the samples of a service's responses from all entry nodes (PRB50, PRB51). Pure. */
import { SAMPLES } from '../../shared/model/response-samples.ts';
import type { ResponseSample } from '../../shared/wire/gen/edge.ts';

type Samples = readonly ResponseSample[];

const SHARE = { high: 0.25, most: 0.5, low: 0.1 } as const;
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

/** @param checkFails whether Skein's own request gets a 5xx, which no visitor can cause */
export function isWidespread(lasting: Samples, checkFails: boolean): boolean {
  if (checkFails && shareOf(lasting) >= SHARE.most) return true;
  const rest = unexplained(lasting);
  return failedOf(rest).length >= REQUESTS_MIN && shareOf(rest) >= SHARE.high;
}

export type Signs = {
  readonly checkFails: boolean;
  /** The hashes of the paths that have failed. */
  readonly failedPaths: ReadonlySet<number>;
  /** Something other than the samples shows a repair. */
  readonly isRepaired: boolean;
};

/** A lack of requests is no recovery. */
export function hasRecovered(samples: Samples, signs: Signs): boolean {
  const recent = distinct(samples.filter(({ ageMs }) => ageMs < RECENT_MS));
  if (shareOf(signs.checkFails ? recent : unexplained(recent)) >= SHARE.low) return false;
  const stillFailing = new Set(failedOf(recent).map(({ path }) => path));
  const good = recent.filter(({ path }) => !stillFailing.has(path));
  return (
    signs.isRepaired ||
    good.length >= REQUESTS_MIN ||
    good.some(({ path }) => signs.failedPaths.has(path))
  );
}
