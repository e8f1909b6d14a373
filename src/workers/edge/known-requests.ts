/** The requests that have worked for one service, by method and path, and their failures since (EDG90). */
import { callerOf } from '../../shared/host/memory-budget.ts';
import { loggedPath } from '../../shared/model/monitoring/request-log.ts';
import {
  ALL_PAGES,
  FAILING,
  sampleHash,
  SAMPLES,
} from '../../shared/model/monitoring/response-samples.ts';
import { KnownRequest } from '../../shared/wire/gen/edge.ts';
import type { Incoming } from './incoming.ts';
import { PathPatterns, topPatternOf } from './path-patterns.ts';
import type { SavedService } from './saved-requests.ts';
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
/** Of a static file, which works without the application. */
const EXTENSION = /\.(?!html$|php$)[a-z]{2,4}\d?$/;
const USUAL_PAGES = 8;

const isPage = (name: string): boolean => !name.endsWith(' /') && !EXTENSION.test(name);

export type Visit = Pick<Incoming, 'method' | 'target' | 'headers' | 'hasBody' | 'upgradeTo'> & {
  readonly trace: Pick<Trace, 'serviceId' | 'status' | 'startMs' | 'isOwn'>;
};

/** Hashes. */
type Example = { readonly client: number; readonly target: number };

/** `KnownRequest` describes the fields. */
const newFailures = (nowMs: number, client: number, beganForRegular: boolean) => ({
  clients: [client],
  firstMs: nowMs,
  lastMs: nowMs,
  status: 0,
  timedOut: false,
  inRow: 0,
  repeats: 0,
  familiar: false,
  beganForRegular,
  credit: 0,
});

class Entry {
  examples: Example[] = [];
  exampleMs = -Infinity;
  goodMs = 0;
  /** When it last took long to succeed, as a long poll does. */
  slowMs = -Infinity;
  failures?: ReturnType<typeof newFailures> | undefined;
}

const worth = ({ failures, examples }: Entry): number =>
  examples.length + (failures ? MAX.examples : 0);

function nameOf({ method, target }: Visit): string {
  const segments = loggedPath(target)
    .split('/', MAX.segments + 1)
    .map((each) =>
      each.length <= MAX.segmentLength && WORDS.test(each)
        ? each
        : `*${EXTENSION.exec(each)?.[0] ?? ''}`,
    );
  return `${/^[A-Z]{1,16}$/.test(method) ? method : '*'} ${segments.join('/')}`;
}

const exampleOf = ({ target }: Visit, address: string): Example => ({
  client: sampleHash(callerOf(address)),
  target: sampleHash(target),
});

export class KnownRequests {
  /** Those that have worked repeatedly. New ones never displace them, since a site may answer 200 to any path. */
  readonly #kept = new Map<string, Entry>();
  /** The others, the oldest first. */
  readonly #recent = new Map<string, Entry>();
  readonly #patterns = new PathPatterns();
  /** All pages together. Its failures are those of URLs that have worked. */
  #pages = new Entry();
  /** The pages that last succeeded, the oldest first. That they still do, as for a monitor, says nothing about others. */
  #usualPages = new Set<string>();
  #sweptMs = 0;
  #failedMs = -Infinity;
  /** When a request that kept failing last worked again. */
  #recoveredMs = -Infinity;

  succeeded(visit: Visit, address: string, nowMs: number): void {
    const name = nameOf(visit);
    const entry = this.#find(name);
    const top = topPatternOf(name);
    if (isPage(name)) this.#pageSucceeded(name, entry?.failures !== undefined, nowMs);
    if (entry === undefined) {
      for (const pattern of this.#patterns.succeeded(name))
        this.#noteSuccess(pattern, visit, address, nowMs);
    } else if (top !== undefined && this.#find(top) !== undefined) {
      this.#patterns.reset(top);
      this.#noteSuccess(top, visit, address, nowMs);
    }
    this.#noteSuccess(name, visit, address, nowMs);
  }

  #pageSucceeded(name: string, hadFailed: boolean, nowMs: number): void {
    const usual = this.#usualPages;
    const wasUsual = usual.delete(name);
    usual.add(name);
    if (usual.size > USUAL_PAGES) usual.delete(usual.values().next().value ?? '');
    if (wasUsual && !hadFailed) return;
    this.#pages.goodMs = nowMs;
    this.#pages.failures = undefined;
  }

  #pageFailed(client: number, nowMs: number): void {
    const failures = (this.#pages.failures ??= newFailures(nowMs, client, false));
    failures.familiar = true;
    failures.lastMs = nowMs;
    failures.inRow += 1;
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
    const { client, target } = exampleOf(visit, address);
    const isRegular =
      entry.examples.filter((each) => each.client === client).length >= REGULAR_EXAMPLES;
    const failures = (entry.failures ??= newFailures(nowMs, client, isRegular));
    const { clients } = failures;
    if (clients.length < FAILING.clients && !clients.includes(client)) clients.push(client);
    const isSame = !visit.hasBody && entry.examples.some((each) => each.target === target);
    failures.familiar ||= isSame || isRegular;
    this.#failedMs = nowMs;
    failures.lastMs = nowMs;
    failures.status = status;
    failures.timedOut = isOwn && status === 504;
    failures.inRow += 1;
    if (isSame && isPage(name)) this.#pageFailed(client, nowMs);
    if (!isSame && !visit.hasBody) return;
    // Bodies cannot be compared, so it matters who sends them, and that others succeed in between.
    const isCredible = (isRegular && failures.beganForRegular) || clients.length >= FAILING.clients;
    const isIntermittent = entry.goodMs > Math.max(failures.firstMs, nowMs - FAILING.ms);
    if (isSame || (isCredible && isIntermittent)) failures.repeats += 1;
    failures.credit = Math.min(CREDIT.max, failures.credit + CREDIT.perFailure);
  }

  /** Those with these names, and those that fail most. */
  read(names: readonly string[], nowMs: number): KnownRequest[] {
    const age = (ms: number): number => Math.round(nowMs - ms);
    if (names.length === 0 && age(this.#failedMs) >= FAILING.forgetMs) return [];
    const pages = this.#usualPages.size > 0 ? [[ALL_PAGES, this.#pages] as const] : [];
    return [...pages, ...this.#kept, ...this.#recent]
      .flatMap(([name, { goodMs, failures }]) => {
        // A rare request has probably recovered with the others. If not, its next failure shows that.
        const isOver = failures !== undefined && failures.lastMs < this.#recoveredMs;
        const goodAgeMs = age(isOver ? Math.max(goodMs, this.#recoveredMs) : goodMs);
        if (failures === undefined || isOver || age(failures.lastMs) >= FAILING.forgetMs)
          return names.includes(name) ? KnownRequest.create({ name, goodAgeMs }) : [];
        const ages = { firstAgeMs: age(failures.firstMs), lastAgeMs: age(failures.lastMs) };
        return KnownRequest.create({ ...failures, ...ages, name, goodAgeMs });
      })
      .toSorted(
        (a, b) =>
          Number(b.familiar) - Number(a.familiar) || b.inRow - a.inRow || a.lastAgeMs - b.lastAgeMs,
      )
      .filter(({ name }, index) => index < FAILING.reported || names.includes(name));
  }

  get size(): number {
    return this.#kept.size + this.#recent.size;
  }

  /** At most so many requests: those that fail, then those that have worked most often. */
  save(count: number): Omit<SavedService, 'serviceId'> {
    return {
      entries: [...this.#kept, ...this.#recent]
        .toSorted(([, a], [, b]) => worth(b) - worth(a))
        .slice(0, count)
        .map(([name, entry]) => ({ name, isKept: this.#kept.has(name), entry })),
      varieties: this.#patterns.varieties().slice(0, count),
      pages: this.#pages,
      usualPages: [...this.#usualPages],
      failedMs: this.#failedMs,
      recoveredMs: this.#recoveredMs,
    };
  }

  static restore(saved: SavedService): KnownRequests {
    const known = new KnownRequests();
    for (const { name, isKept, entry } of saved.entries)
      (isKept ? known.#kept : known.#recent).set(name, entry);
    for (const [key, variety] of saved.varieties.toReversed()) known.#patterns.reset(key, variety);
    known.#pages = saved.pages;
    known.#usualPages = new Set(saved.usualPages);
    known.#failedMs = saved.failedMs;
    known.#recoveredMs = saved.recoveredMs;
    return known;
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
