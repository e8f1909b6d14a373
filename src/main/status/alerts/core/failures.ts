/** The single services and addresses behind outages and causes, so that an open one hides no later failure (ALR95). */
import { sampleHash } from '../../../../shared/model/monitoring/response-samples.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { AlertItem } from '../../../../shared/wire/gen/alerts.ts';
import type { OutageService, Problem } from '../../../../shared/wire/gen/problems.ts';
import type { Outage } from './outage.ts';

/** An entry stores at most so many failures. With that many, no further one is new. */
export const NAMED_MAX = 200;

/** A service or an address that is down. */
export type Failure = {
  /** What `AlertItem.named` stores of it. */
  readonly checksum: number;
  readonly name: string;
  /** The service itself, or the one that has the address. */
  readonly service: OutageService;
};

export const serviceChecksum = (name: string): number => sampleHash(`service ${name}`);

export function failuresOf({ site }: Outage): Failure[] {
  const own = site.addresses.filter(({ needs }) => needs.length === 0);
  const byService = Map.groupBy(own, ({ service }) => service);
  return site.services.flatMap((service) => [
    { checksum: serviceChecksum(service.name), name: service.name, service },
    ...(byService.get(service.name) ?? []).map(({ name }) => ({
      checksum: sampleHash(`address ${name}`),
      name,
      service,
    })),
  ]);
}

/** What the message about a problem or an outage calls down. */
export function namedBy(entry: Problem | Outage, symptoms: readonly Problem[] = []): number[] {
  const checksums =
    'site' in entry
      ? failuresOf(entry).map(({ checksum }) => checksum)
      : symptoms.filter(({ kind }) => kind === 'service').map(({ name }) => serviceChecksum(name));
  return [...new Set(checksums)].slice(0, NAMED_MAX);
}

/** A failure that lasts from `fromMs` to `lastMs`, with short gaps. */
export type Timed = Failure & {
  readonly key: string;
  readonly fromMs: number;
  readonly lastMs: number;
};

export class Failures {
  readonly #gapMs: number;
  /** The failures of the outages, until they have been absent for `gapMs`. */
  readonly #timed = new Map<string, Timed>();
  /** By checksum, when a failure that an open entry has named was last listed. */
  #listedMs = new Map<number, number>();

  constructor(gapMs: number) {
    this.#gapMs = gapMs;
  }

  observe(
    open: readonly AlertItem[],
    problems: readonly Problem[],
    outages: readonly Outage[],
    nowMs: number,
  ): void {
    const listed = new Set<number>();
    for (const [id, { lastMs }] of this.#timed)
      if (nowMs - lastMs >= this.#gapMs) this.#timed.delete(id);
    for (const outage of outages) {
      for (const failure of failuresOf(outage)) {
        const id = `${outage.key}/${failure.checksum}`;
        const sinceMs = Math.min(millisOf(failure.service.since) || nowMs, nowMs);
        const fromMs = this.#timed.get(id)?.fromMs ?? sinceMs;
        this.#timed.set(id, { ...failure, key: outage.key, fromMs, lastMs: nowMs });
        listed.add(failure.checksum);
      }
    }
    for (const { kind, name, causedBy, lastSeen } of problems) {
      // A crash stays listed long after its service has recovered.
      const isCurrent = nowMs - (millisOf(lastSeen) || nowMs) < this.#gapMs;
      if (kind === 'service' && causedBy !== '' && isCurrent) listed.add(serviceChecksum(name));
    }
    const lastOf = (checksum: number): number =>
      listed.has(checksum) ? nowMs : (this.#listedMs.get(checksum) ?? nowMs);
    this.#listedMs = new Map(
      open.flatMap(({ named }) => named.map((each) => [each, lastOf(each)])),
    );
  }

  get all(): Timed[] {
    return [...this.#timed.values()];
  }

  /** The failures of the open outages that their messages have not called down. */
  unnamed(open: readonly AlertItem[]): Timed[] {
    const byKey = new Map(open.map(({ key, named }) => [key, named]));
    return this.all.filter(({ key, checksum }) => {
      const named = byKey.get(key);
      return named !== undefined && named.length < NAMED_MAX && !named.includes(checksum);
    });
  }

  /** Whether an open entry has named the service, or an outage is going to. */
  covers(service: string): boolean {
    const checksum = serviceChecksum(service);
    return (
      this.#listedMs.has(checksum) ||
      this.#timed.values().some((each) => each.checksum === checksum)
    );
  }

  /** The checksums of the named failures that have not been listed since then. */
  overSince(ms: number): number[] {
    return [...this.#listedMs].filter(([, lastMs]) => lastMs <= ms).map(([checksum]) => checksum);
  }
}
