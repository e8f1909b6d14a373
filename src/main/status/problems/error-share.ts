/** Finds a site that fails as a whole or in large part, for which no request need have worked before (PRB90, PRB91). Pure. */
import { FAILING, SAMPLES } from '../../../shared/model/monitoring/response-samples.ts';
import type { ResponseSample } from '../../../shared/wire/gen/edge.ts';

type Samples = readonly ResponseSample[];

/** The samples of this time are judged, and on a quiet site at least so many. */
export const LATEST = { ms: 45_000, count: 16 } as const;
const LASTING_MS = 20_000;
const SHARE = { low: 0.1, high: 0.25, half: 0.5 } as const;
const FREQUENT = { periods: 3, ms: 60_000 } as const;

const failedOf = (samples: Samples): Samples => samples.filter(({ failed }) => failed);
const shareOf = (samples: Samples): number =>
  failedOf(samples).length / Math.max(1, samples.length);
const pathsOf = (samples: Samples): Set<number> => new Set(samples.map(({ path }) => path));

const latestOf = (samples: Samples, ms: number): Samples =>
  samples
    .toSorted((a, b) => a.ageMs - b.ageMs)
    .filter(({ ageMs }, index) => ageMs < ms || index < LATEST.count);

/** The latest failures, the newest first; empty unless most requests keep failing. */
export function prevailingErrors(samples: Samples): Samples {
  const latest = latestOf(samples, LATEST.ms);
  const errors = failedOf(latest);
  const lastedMs = (errors.at(-1)?.ageMs ?? 0) - (errors[0]?.ageMs ?? 0);
  // A client that repeats a request, such as a monitor, counts once.
  const requests = [...Map.groupBy(latest, ({ client, path }) => `${client} ${path}`).values()];
  const areMost = requests.filter(([last]) => last?.failed === true).length > requests.length / 2;
  return areMost && errors.length >= FAILING.times && lastedMs >= LASTING_MS ? errors : [];
}

/** The age of the first failure that no success has followed. 0 if the last request has succeeded. */
export function allFailedForMs(samples: Samples): number {
  const newestFirst = samples.toSorted((a, b) => a.ageMs - b.ageMs);
  const good = newestFirst.findIndex(({ failed }) => !failed);
  return newestFirst[(good === -1 ? samples.length : good) - 1]?.ageMs ?? 0;
}

/** Whether several clients have had errors, each for another path. */
export function areWidespread(errors: Samples): boolean {
  const apart: ResponseSample[] = [];
  for (const error of errors)
    if (apart.every(({ client, path }) => client !== error.client && path !== error.path))
      apart.push(error);
  return apart.length >= FAILING.clients;
}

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

/** The samples since the errors began; empty unless their share has been high for a minute, and they continue. */
export function lastingSamples(samples: Samples): Samples {
  const periods = Map.groupBy(samples, ({ ageMs }) => Math.floor(ageMs / SAMPLES.periodMs));
  const bad = [...periods.values()].filter((period) => shareOf(period) >= SHARE.high);
  if (bad.length < FREQUENT.periods || shareOf(latestOf(samples, SAMPLES.periodMs)) < SHARE.low)
    return [];
  const ages = bad.flatMap(failedOf).map(({ ageMs }) => ageMs);
  const oldestMs = ages.reduce((a, b) => Math.max(a, b));
  if (ages.every((ageMs) => oldestMs - ageMs < FREQUENT.ms)) return [];
  const since = samples.filter(({ ageMs }) => ageMs <= oldestMs);
  return shareOf(distinct(since)) >= SHARE.high ? since : [];
}

/** The failures, if a quarter of the requests keep failing and no single visitor or path is the cause. */
export function frequentErrors(
  samples: Samples,
  checkFails: boolean,
  onceGoodPaths: ReadonlySet<number>,
): Samples {
  const lasting = lastingSamples(samples);
  const requests = distinct(lasting);
  const paths = pathsOf(requests);
  const working = pathsOf(requests.filter(({ failed }) => !failed));
  const stopped = paths.difference(working).intersection(onceGoodPaths);
  const rulesOutVisitor = checkFails || (stopped.size >= FAILING.times && working.size <= 1);
  // If only one path is requested, it is the whole site.
  const beyondOnePath = paths.size > 1 ? withoutWorst(requests, 'path') : requests;
  const rest = unexplained(requests);
  const areFrequent =
    (rulesOutVisitor && shareOf(beyondOnePath) >= SHARE.half) ||
    (failedOf(rest).length >= FAILING.times && shareOf(rest) >= SHARE.high);
  return areFrequent ? failedOf(lasting) : [];
}

/** Whether too many requests still fail for one success to be a recovery. */
export const errorsGoOn = (samples: Samples): boolean =>
  shareOf(unexplained(distinct(samples.filter(({ ageMs }) => ageMs < LATEST.ms)))) >= SHARE.low &&
  shareOf(latestOf(samples, 2 * SAMPLES.periodMs)) > 0;
