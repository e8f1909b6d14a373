/** Records each service's responses for the managers: the known requests, and a small sample of all (EDG66). */
import { callerOf } from '../../shared/host/memory-budget.ts';
import { loggedPath } from '../../shared/model/monitoring/request-log.ts';
import { sampleHash, SAMPLES } from '../../shared/model/monitoring/response-samples.ts';
import type {
  GetResponseSamplesRequest,
  ResponseSample,
  ServiceSamples,
} from '../../shared/wire/gen/edge.ts';
import { KnownRequests, type Visit } from './known-requests.ts';
import { decodeSaved, encodeSaved, type Moment } from './saved-requests.ts';

/** Of all services together. */
const SAVED_MAX = 2000;
const REDIRECTED_MAX = 256;

type Sample = Omit<ResponseSample, 'ageMs'> & {
  readonly atMs: number;
  readonly isAbandoned: boolean;
};

/** An upload or a stream may rightly go without a response for long. */
const hasHung = ({ trace, hasBody, upgradeTo, headers }: Visit, nowMs: number): boolean =>
  nowMs - trace.startMs >= SAMPLES.hangMs &&
  !hasBody &&
  upgradeTo === undefined &&
  headers.accept?.includes('text/event-stream') !== true;

/** The proxy's other responses, such as a maintenance page or a refusal, say nothing about the application. */
const isApplications = ({ trace: { isOwn, status } }: Visit): boolean =>
  !isOwn || status === 502 || status === 504;

/** A broken application can still refuse a request, or redirect it to its login page. */
const hasWorked = ({ method, trace: { status } }: Visit): boolean =>
  status < (method === 'GET' ? 300 : 400) || status === 304;

/** @param samples the newest first */
function addSample(samples: Sample[], visit: Visit, address: string, atMs: number): void {
  const isCurrent = (sample?: Sample): boolean =>
    sample !== undefined && atMs - sample.atMs < SAMPLES.periodMs;
  if (isCurrent(samples[SAMPLES.perPeriod - 1])) return;
  const client = sampleHash(callerOf(address));
  const path = sampleHash(loggedPath(visit.target));
  const own = samples
    .slice(0, SAMPLES.perPeriod)
    .filter((each) => each.client === client && isCurrent(each));
  if (own.length >= SAMPLES.perClient || own.some((each) => each.path === path)) return;
  const { status } = visit.trace;
  samples.unshift({ client, path, failed: status >= 500, isAbandoned: status === 0, atMs });
  samples.splice(SAMPLES.periods * SAMPLES.perPeriod);
}

/** `redirected` has the hashes of paths that have redirected, which is too little to make a request known. */
const newRecords = (
  known = new KnownRequests(),
): { known: KnownRequests; sampled: Sample[]; redirected: Set<number> } => ({
  known,
  sampled: [],
  redirected: new Set(),
});

export class ResponseSampler {
  readonly #services = new Map<string, ReturnType<typeof newRecords>>();
  #hasChanged = false;

  /** Call when the response begins, or with the status 0 when the client has left without one. */
  add(visit: Visit, address: string, atMs: number): void {
    const { serviceId, status } = visit.trace;
    if (serviceId === '' || !(status === 0 ? hasHung(visit, atMs) : isApplications(visit))) return;
    const { known, sampled, redirected } = this.#services.getOrInsertComputed(serviceId, () =>
      newRecords(),
    );
    this.#hasChanged = true;
    if (status === 0 || status >= 500) known.failed(visit, address, atMs);
    else if (hasWorked(visit)) known.succeeded(visit, address, atMs);
    else if (status < 400) redirected.add(sampleHash(loggedPath(visit.target)));
    if (redirected.size > REDIRECTED_MAX) redirected.delete(redirected.values().next().value ?? 0);
    if (visit.method !== 'OPTIONS') addSample(sampled, visit, address, atMs);
  }

  /** Of the requested services, and of every other that has failures. */
  read({ serviceIds, names }: GetResponseSamplesRequest, nowMs: number): ServiceSamples[] {
    return [...this.#services].flatMap(([serviceId, { known, sampled, redirected }]) => {
      const samples: ResponseSample[] = [];
      const abandoned: ResponseSample[] = [];
      for (const { atMs, isAbandoned, ...sample } of sampled) {
        const ageMs = Math.round(nowMs - atMs);
        if (ageMs < SAMPLES.periods * SAMPLES.periodMs)
          (isAbandoned ? abandoned : samples).push({ ...sample, ageMs });
      }
      const isAsked = serviceIds.includes(serviceId);
      const requests = known.read(isAsked ? names : [], nowMs);
      const fails = requests.length + abandoned.length > 0 || samples.some(({ failed }) => failed);
      const failedPaths = new Set(samples.flatMap(({ failed, path }) => (failed ? path : [])));
      const onceGoodPaths = [...failedPaths.intersection(redirected)];
      return isAsked || fails ? { serviceId, samples, abandoned, requests, onceGoodPaths } : [];
    });
  }

  keepOnly(serviceIds: ReadonlySet<string>): void {
    for (const id of this.#services.keys()) {
      if (serviceIds.has(id)) continue;
      this.#services.delete(id);
      this.#hasChanged = true;
    }
  }

  /** The known requests; undefined if nothing has happened since the last call. */
  save(now: Moment): Uint8Array | undefined {
    if (!this.#hasChanged) return undefined;
    this.#hasChanged = false;
    let room = SAVED_MAX;
    // Each service has an equal share, and the small ones leave the rest of theirs to the others.
    const services = [...this.#services]
      .toSorted(([, a], [, b]) => a.known.size - b.known.size)
      .map(([serviceId, { known }], index, all) => {
        const saved = known.save(Math.floor(room / (all.length - index)));
        room -= saved.entries.length;
        return { serviceId, ...saved };
      });
    return encodeSaved(services, now);
  }

  /** Throws, and restores nothing, if the content is damaged. */
  restore(bytes: Uint8Array, now: Moment): void {
    for (const saved of decodeSaved(bytes, now))
      this.#services.set(saved.serviceId, newRecords(KnownRequests.restore(saved)));
  }
}
