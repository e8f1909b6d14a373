/** Keeps a small sample of each service's recent responses, from which managers find lasting errors (EDG66). */
import { callerOf } from '../../shared/host/memory-budget.ts';
import { loggedPath } from '../../shared/model/request-log.ts';
import { sampleHash, SAMPLES } from '../../shared/model/response-samples.ts';
import type { ResponseSample, ServiceSamples } from '../../shared/wire/gen/edge.ts';
import type { Trace } from './trace.ts';

type Sample = Omit<ResponseSample, 'ageMs'> & { readonly atMs: number };
type Period = { readonly startMs: number; readonly samples: Sample[] };

export type Answered = Pick<Trace, 'serviceId' | 'status' | 'isOwn'>;

/** The proxy's other responses, such as a maintenance page or a refusal, say nothing about the application. */
const isApplications = ({ isOwn, status }: Answered): boolean =>
  !isOwn || status === 502 || status === 504;

export class ResponseSampler {
  /** By service, the newest first. */
  readonly #periods = new Map<string, Period[]>();

  add(answered: Answered, address: string, target: string, atMs: number): void {
    if (!isApplications(answered)) return;
    const samples = this.#current(answered.serviceId, atMs);
    if (samples.length >= SAMPLES.perPeriod) return;
    const client = sampleHash(callerOf(address));
    const own = samples.filter((each) => each.client === client);
    if (own.length >= SAMPLES.perClient) return;
    const path = sampleHash(loggedPath(target));
    if (own.some((each) => each.path === path)) return;
    samples.push({ client, path, failed: answered.status >= 500, atMs });
  }

  /** Of these services, and of every other that has a failed sample. */
  read(serviceIds: readonly string[], nowMs: number): ServiceSamples[] {
    const asked = new Set(serviceIds);
    return [...this.#periods].flatMap(([serviceId, periods]) => {
      const samples = periods
        .flatMap((period) => period.samples)
        .map(({ atMs, ...sample }) => ({ ...sample, ageMs: Math.round(nowMs - atMs) }))
        .filter(({ ageMs }) => ageMs < SAMPLES.periods * SAMPLES.periodMs);
      const isWanted = asked.has(serviceId) || samples.some(({ failed }) => failed);
      return isWanted ? { serviceId, samples } : [];
    });
  }

  keepOnly(serviceIds: ReadonlySet<string>): void {
    for (const id of this.#periods.keys()) if (!serviceIds.has(id)) this.#periods.delete(id);
  }

  #current(serviceId: string, nowMs: number): Sample[] {
    const periods = this.#periods.get(serviceId) ?? [];
    const [newest] = periods;
    if (newest !== undefined && nowMs - newest.startMs < SAMPLES.periodMs) return newest.samples;
    const next: Period = { startMs: nowMs, samples: [] };
    this.#periods.set(serviceId, [next, ...periods].slice(0, SAMPLES.periods));
    return next.samples;
  }
}
