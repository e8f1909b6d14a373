/** The requests that have worked for one service, by method and path, and their failures since (EDG90). */
import { callerOf } from '../../shared/host/memory-budget.ts';
import { loggedPath } from '../../shared/model/request-log.ts';
import { FAILING, sampleHash, SAMPLES } from '../../shared/model/response-samples.ts';
import { KnownRequest } from '../../shared/wire/gen/edge.ts';
import type { Incoming } from './incoming.ts';
import { PathPatterns } from './path-patterns.ts';
import type { Trace } from './trace.ts';

const MAX = { kept: 1000, recent: 250, segments: 6, segmentLength: 24, examples: 8 } as const;
const EXAMPLE_EVERY_MS = 1000;
/** A client with so many of a request's examples knows how to make it. */
const REGULAR_EXAMPLES = 3;
/** Each success takes one, so failures last while they are a quarter of the responses. */
const CREDIT = { perFailure: 3, max: 60 } as const;
const HOUR_MS = 3_600_000;
/** Such as `orders`, `v2`, `getUser` or `app.js`. Anything else may be an ID or a secret. */
const WORDS = /^(?:(?:[a-z._-]|[A-Z][a-z]{2})+\d?)?$/;

export type Visit = Pick<Incoming, 'method' | 'target' | 'headers' | 'hasBody' | 'upgradeTo'> & {
  readonly trace: Pick<Trace, 'serviceId' | 'status' | 'startMs' | 'isOwn'>;
};

/** Hashes. `form` is that of the query without its plain values. */
type Example = { readonly client: number; readonly target: number; readonly form: number };

/** `KnownRequest` describes the fields. */
const newFailures = (nowMs: number, client: number) => ({
  clients: [client],
  firstMs: nowMs,
  lastMs: nowMs,
  status: 0,
  timedOut: false,
  inRow: 0,
  repeats: 0,
  familiar: false,
  credit: 0,
});

class Entry {
  examples: readonly Example[] = [];
  exampleMs = -Infinity;
  goodMs = 0;
  /** When it last took long to succeed, as a long poll does. */
  slowMs = -Infinity;
  failures: ReturnType<typeof newFailures> | undefined;
}

function nameOf({ method, target }: Visit): string {
  const segments = loggedPath(target)
    .split('/', MAX.segments + 1)
    .map((each) => (each.length <= MAX.segmentLength && WORDS.test(each) ? each : '*'));
  return `${/^[A-Z]{1,16}$/.test(method) ? method : '*'} ${segments.join('/')}`;
}

const exampleOf = ({ target }: Visit, address: string): Example => ({
  client: sampleHash(callerOf(address)),
  target: sampleHash(target),
  form: sampleHash(target.replaceAll(/^[^?]*|=[\w.-]*/g, '')),
});

export class KnownRequests {
  /** Those that have worked repeatedly. New ones never displace them, since a site may answer 200 to any path. */
  readonly #kept = new Map<string, Entry>();
  /** The others, the oldest first. */
  readonly #recent = new Map<string, Entry>();
  readonly #patterns = new PathPatterns();
  #sweptMs = 0;
  #failedMs = -Infinity;
  /** When a request that kept failing last worked again. */
  #recoveredMs = -Infinity;

  succeeded(visit: Visit, address: string, nowMs: number): void {
    const name = nameOf(visit);
    if (this.#find(name) === undefined) {
      for (const pattern of this.#patterns.succeeded(name))
        this.#noteSuccess(pattern, visit, address, nowMs);
    }
    this.#noteSuccess(name, visit, address, nowMs);
  }

  #find(name: string): Entry | undefined {
    return this.#kept.get(name) ?? this.#recent.get(name);
  }

  #noteSuccess(name: string, visit: Visit, address: string, nowMs: number): void {
    const entry = this.#kept.get(name) ?? this.#admit(name, nowMs);
    const { failures } = entry;
    if (failures !== undefined) {
      const failedMs = failures.lastMs - Math.max(failures.firstMs, entry.goodMs);
      if (failures.inRow >= FAILING.times && failedMs >= FAILING.ms) this.#recoveredMs = nowMs;
      failures.inRow = 0;
      failures.credit -= 1;
      if (failures.credit < 0 || nowMs - failures.lastMs >= FAILING.ms) entry.failures = undefined;
    }
    entry.goodMs = nowMs;
    if (nowMs - visit.trace.startMs >= SAMPLES.hangMs) entry.slowMs = nowMs;
    if (nowMs - entry.exampleMs < EXAMPLE_EVERY_MS) return;
    entry.exampleMs = nowMs;
    entry.examples = [exampleOf(visit, address), ...entry.examples].slice(0, MAX.examples);
    if (entry.examples.length === REGULAR_EXAMPLES) this.#patterns.repeated(name);
  }

  failed(visit: Visit, address: string, nowMs: number): void {
    const { status, isOwn } = visit.trace;
    const name = nameOf(visit);
    const entry = this.#find(name) ?? this.#find(this.#patterns.failed(name) ?? name);
    if (entry === undefined || (status === 0 && nowMs - entry.slowMs < HOUR_MS)) return;
    const { client, target, form } = exampleOf(visit, address);
    if (!entry.examples.some((each) => each.form === form)) return;
    const failures = (entry.failures ??= newFailures(nowMs, client));
    const { clients } = failures;
    if (clients.length < FAILING.clients && !clients.includes(client)) clients.push(client);
    const isSame = !visit.hasBody && entry.examples.some((each) => each.target === target);
    failures.familiar ||=
      isSame || entry.examples.filter((each) => each.client === client).length >= REGULAR_EXAMPLES;
    this.#failedMs = nowMs;
    failures.lastMs = nowMs;
    failures.status = status;
    failures.timedOut = isOwn && status === 504;
    failures.inRow += 1;
    if (!isSame) return;
    failures.repeats += 1;
    failures.credit = Math.min(CREDIT.max, failures.credit + CREDIT.perFailure);
  }

  /** Those with these names, and those that fail most. */
  read(names: readonly string[], nowMs: number): KnownRequest[] {
    const age = (ms: number): number => Math.round(nowMs - ms);
    if (names.length === 0 && age(this.#failedMs) >= FAILING.forgetMs) return [];
    return [...this.#kept, ...this.#recent]
      .flatMap(([name, { goodMs, failures }]) => {
        // A rare request has probably recovered with the others. If not, its next failure shows that.
        const isOver = failures !== undefined && failures.lastMs < this.#recoveredMs;
        const goodAgeMs = age(isOver ? Math.max(goodMs, this.#recoveredMs) : goodMs);
        if (failures === undefined || isOver || age(failures.lastMs) >= FAILING.forgetMs)
          return names.includes(name) ? KnownRequest.create({ name, goodAgeMs }) : [];
        const ages = { firstAgeMs: age(failures.firstMs), lastAgeMs: age(failures.lastMs) };
        return KnownRequest.create({ ...failures, ...ages, name, goodAgeMs });
      })
      .toSorted((a, b) => Number(b.familiar) - Number(a.familiar) || b.inRow - a.inRow)
      .filter(({ name }, index) => index < FAILING.reported || names.includes(name));
  }

  #admit(name: string, nowMs: number): Entry {
    if (this.#kept.size >= MAX.kept && nowMs - this.#sweptMs >= HOUR_MS) {
      this.#sweptMs = nowMs;
      for (const [key, { goodMs, failures }] of this.#kept)
        if (nowMs - (failures?.lastMs ?? goodMs) >= FAILING.forgetMs) this.#kept.delete(key);
    }
    const entry = this.#recent.get(name) ?? new Entry();
    const isKept = this.#recent.delete(name) && this.#kept.size < MAX.kept;
    (isKept ? this.#kept : this.#recent).set(name, entry);
    if (this.#recent.size > MAX.recent) this.#recent.delete(this.#recent.keys().next().value ?? '');
    return entry;
  }
}
