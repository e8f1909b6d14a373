/** Keeps a small sample of each service's recent responses, from which managers find lasting errors (EDG66). */
import { callerOf } from '../../shared/host/memory-budget.ts';
import { loggedPath } from '../../shared/model/request-log.ts';
import { sampleHash, SAMPLES } from '../../shared/model/response-samples.ts';
import type { ResponseSample, ServiceSamples } from '../../shared/wire/gen/edge.ts';
import type { Incoming } from './incoming.ts';
import type { Trace } from './trace.ts';

type Sample = Omit<ResponseSample, 'ageMs'> & {
  readonly atMs: number;
  readonly isAbandoned: boolean;
};
type Period = { readonly startMs: number; readonly samples: Sample[] };

export type Answered = Pick<Trace, 'serviceId' | 'status' | 'isOwn'>;
export type Ended = Pick<Incoming, 'target' | 'headers' | 'hasBody' | 'upgradeTo'> & {
  readonly trace: Pick<Trace, 'serviceId' | 'status' | 'startMs'>;
};

/** An upload or a stream may rightly go without a response for long. */
const hasHung = ({ trace, hasBody, upgradeTo, headers }: Ended, nowMs: number): boolean =>
  trace.status === 0 &&
  trace.serviceId !== '' &&
  nowMs - trace.startMs >= SAMPLES.hangMs &&
  !hasBody &&
  upgradeTo === undefined &&
  headers.accept?.includes('text/event-stream') !== true;

/** The proxy's other responses, such as a maintenance page or a refusal, say nothing about the application. */
const isApplications = ({ isOwn, status }: Answered): boolean =>
  !isOwn || status === 502 || status === 504;

export class ResponseSampler {
  /** By service, the newest first. */
  readonly #periods = new Map<string, Period[]>();
  /** By service, the hashes of sampled paths that have succeeded, the most recent last. */
  readonly #goodPaths = new Map<string, Set<number>>();

  add(answered: Answered, address: string, target: string, atMs: number): void {
    if (!isApplications(answered)) return;
    const { serviceId, status } = answered;
    const path = this.#sample(answered, address, target, atMs);
    if (path === undefined || status >= 400) return;
    const good = this.#goodPaths.getOrInsertComputed(serviceId, () => new Set());
    good.delete(path);
    good.add(path);
    if (good.size > SAMPLES.goodPaths) good.delete(good.values().next().value ?? path);
  }

  /** For a request that has ended. It is sampled if its client gave up waiting. */
  end(request: Ended, address: string, atMs: number): void {
    if (hasHung(request, atMs)) this.#sample(request.trace, address, request.target, atMs);
  }

  /** Of these services, and of every other that has a failed or abandoned sample. */
  read(serviceIds: readonly string[], nowMs: number): ServiceSamples[] {
    const asked = new Set(serviceIds);
    return [...this.#periods].flatMap(([serviceId, periods]) => {
      const samples: ResponseSample[] = [];
      const abandoned: ResponseSample[] = [];
      for (const { atMs, isAbandoned, ...sample } of periods.flatMap((each) => each.samples)) {
        const ageMs = Math.round(nowMs - atMs);
        if (ageMs < SAMPLES.periods * SAMPLES.periodMs)
          (isAbandoned ? abandoned : samples).push({ ...sample, ageMs });
      }
      const failedPaths = new Set(samples.flatMap(({ failed, path }) => (failed ? path : [])));
      if (!asked.has(serviceId) && failedPaths.size + abandoned.length === 0) return [];
      const good = this.#goodPaths.get(serviceId);
      const onceGoodPaths = [...failedPaths].filter((path) => good?.has(path) === true);
      return { serviceId, samples, abandoned, onceGoodPaths };
    });
  }

  keepOnly(serviceIds: ReadonlySet<string>): void {
    for (const byService of [this.#periods, this.#goodPaths])
      for (const id of byService.keys()) if (!serviceIds.has(id)) byService.delete(id);
  }

  /** Returns the hash of the path if the request is taken. An abandoned request has the status 0. */
  #sample(
    { serviceId, status }: Pick<Trace, 'serviceId' | 'status'>,
    address: string,
    target: string,
    atMs: number,
  ): number | undefined {
    const samples = this.#current(serviceId, atMs);
    if (samples.length >= SAMPLES.perPeriod) return undefined;
    const client = sampleHash(callerOf(address));
    const own = samples.filter((each) => each.client === client);
    if (own.length >= SAMPLES.perClient) return undefined;
    const path = sampleHash(loggedPath(target));
    if (own.some((each) => each.path === path)) return undefined;
    samples.push({ client, path, failed: status >= 500, isAbandoned: status === 0, atMs });
    return path;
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
