/** Finds a site that fails as a whole, for which no request need have worked before (PRB90). Pure. */
import { FAILING } from '../../shared/model/response-samples.ts';
import type { ResponseSample } from '../../shared/wire/gen/edge.ts';

type Samples = readonly ResponseSample[];

/** The samples of this time are judged, and on a quiet site at least so many. */
export const LATEST = { ms: 45_000, count: 16 } as const;
const LASTING_MS = 20_000;

/** The latest failures, the newest first; empty unless most requests keep failing. */
export function prevailingErrors(samples: Samples): Samples {
  const latest = samples
    .toSorted((a, b) => a.ageMs - b.ageMs)
    .filter(({ ageMs }, index) => ageMs < LATEST.ms || index < LATEST.count);
  const errors = latest.filter(({ failed }) => failed);
  const lastedMs = (errors.at(-1)?.ageMs ?? 0) - (errors[0]?.ageMs ?? 0);
  // A client that repeats a request, such as a monitor, counts once.
  const requests = [...Map.groupBy(latest, ({ client, path }) => `${client} ${path}`).values()];
  const areMost = requests.filter(([last]) => last?.failed === true).length > requests.length / 2;
  return areMost && errors.length >= FAILING.times && lastedMs >= LASTING_MS ? errors : [];
}

/** Whether several clients have had errors, each for another path. */
export function areWidespread(errors: Samples): boolean {
  const apart: ResponseSample[] = [];
  for (const error of errors)
    if (apart.every(({ client, path }) => client !== error.client && path !== error.path))
      apart.push(error);
  return apart.length >= FAILING.clients;
}
