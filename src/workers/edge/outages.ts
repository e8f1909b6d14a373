/** The routed ports on which no task has answered a request lately, for `skein problems` (EDG16, EDG98). */
import { setTimeout as sleep } from 'node:timers/promises';
import { deepEqual } from '../../shared/kit/deep-equal.ts';
import { LOSSES_REASON, TIMEOUTS_REASON } from '../../shared/model/routes/http-routes.ts';
import type { EdgeBackends, EdgeOutage } from '../../shared/wire/gen/edge.ts';

/** Without requests, nothing shows that an outage has ended. */
const FORGET_MS = 300_000;
export const PROBE_MS = 5000;
const MAX = { outages: 100, reason: 200 } as const;
/** A single failed request is no outage. */
const FAILURES_MIN = 3;
const REASONS = { timeout: TIMEOUTS_REASON, lost: LOSSES_REASON } as const;

type Entry = { readonly outage: EdgeOutage; readonly timer: NodeJS.Timeout };
type Destination = Pick<EdgeOutage, 'serviceId' | 'port'>;
type Probe = (destination: Destination) => Promise<boolean>;

const keyOf = ({ serviceId, port }: Destination): string => `${serviceId}:${port}`;

const kindOf = ({ reason }: EdgeOutage): string =>
  reason === TIMEOUTS_REASON || reason === LOSSES_REASON ? reason : '';

export class Outages {
  readonly #entries = new Map<string, Entry>();
  /** Since each port's last response. */
  readonly #failures = new Map<string, number>();
  readonly #probing = new Set<string>();
  readonly #responds: Probe;
  readonly #report: (outages: readonly EdgeOutage[]) => void;

  /** `report` gets all outages, whenever one begins or ends. */
  constructor(report: (outages: readonly EdgeOutage[]) => void, responds: Probe) {
    this.#report = report;
    this.#responds = responds;
  }

  begin({ serviceId, port }: Destination, reason: string): void {
    const outage = { serviceId, port, reason: reason.slice(0, MAX.reason) };
    const known = this.#entries.get(keyOf(outage));
    if (known !== undefined && kindOf(known.outage) === kindOf(outage))
      return void known.timer.refresh();
    if (known === undefined && this.#entries.size >= MAX.outages) return;
    clearTimeout(known?.timer);
    const timer = setTimeout(() => this.end(outage), FORGET_MS).unref();
    this.#entries.set(keyOf(outage), { outage, timer });
    this.#changed();
    if (port !== 0) void this.#awaitRepair(outage);
  }

  /** The route may have no visitor whose request would end the outage. */
  async #awaitRepair(outage: EdgeOutage): Promise<void> {
    const lasts = (): boolean => this.#entries.get(keyOf(outage))?.outage === outage;
    // A task can answer the probe while all other requests hang. The probe then shows no repair.
    if (outage.reason === TIMEOUTS_REASON && (await this.#responds(outage))) return;
    while (lasts()) {
      await sleep(PROBE_MS, undefined, { ref: false });
      if (lasts() && (await this.#responds(outage)) && lasts()) this.end(outage);
    }
  }

  unanswered(destination: Destination, failure: keyof typeof REASONS): void {
    const count = (this.#failures.get(keyOf(destination)) ?? 0) + 1;
    this.#failures.set(keyOf(destination), count);
    if (count < FAILURES_MIN) return;
    if (failure === 'timeout' || this.has(destination)) this.begin(destination, REASONS[failure]);
    else void this.#confirmLosses(destination);
  }

  /** An application may drop some requests on purpose, such as a scanner's. */
  async #confirmLosses(destination: Destination): Promise<void> {
    const key = keyOf(destination);
    if (this.#probing.has(key)) return;
    this.#probing.add(key);
    const responds = await this.#responds(destination).finally(() => this.#probing.delete(key));
    if (responds) this.end(destination);
    else if (this.#failures.has(key)) this.begin(destination, LOSSES_REASON);
  }

  has(destination: Destination): boolean {
    return this.#entries.has(keyOf(destination));
  }

  end(destination: Destination): void {
    if (this.#failures.size > 0) this.#failures.delete(keyOf(destination));
    const known = this.#entries.size === 0 ? undefined : this.#entries.get(keyOf(destination));
    if (known === undefined) return;
    clearTimeout(known.timer);
    this.#entries.delete(keyOf(destination));
    this.#changed();
  }

  keepOnly(routes: readonly Destination[]): void {
    const keys = new Set(routes.map(keyOf));
    for (const key of this.#failures.keys()) if (!keys.has(key)) this.#failures.delete(key);
    for (const [key, { outage }] of this.#entries) if (!keys.has(key)) this.end(outage);
  }

  /** New tasks may work, so a service whose tasks have changed starts afresh. */
  forgetChanged(before: EdgeBackends, after: EdgeBackends): void {
    for (const { outage } of this.#entries.values()) {
      const [old, next] = [before, after].map(({ services }) =>
        services.find(({ id }) => id === outage.serviceId),
      );
      if (!deepEqual(old, next)) this.end(outage);
    }
  }

  #changed(): void {
    this.#report(Array.from(this.#entries.values(), ({ outage }) => outage));
  }
}
