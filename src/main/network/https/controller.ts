/**
 * The leader's controller of managed certificates. The key `PLAN` finds the hosts whose next step is due, and a
 * host's key performs that step. Retry times are stored, so they outlast a leader.
 */
import { whyOf } from '../../../shared/kit/why.ts';
import {
  type IssuedCertificate,
  StoredCertificate,
} from '../../../shared/wire/gen/certificates.ts';
import type { Enqueue, Job, JobTerm, Reconciliation } from '../../cluster/store/controller.ts';
import type { Change } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { AcmeError } from './acme/error.ts';
import type { AcmeIssuer } from './acme/issuer.ts';
import { affectsCertificates, choicesIn, deployedHosts } from './choices.ts';
import { handoverMs } from './core/choice.ts';
import {
  nextStep,
  type Step,
  withEarlyRetry,
  withFailure,
  withIssued,
  withPlausibleTimes,
  withRenewalWindow,
} from './core/schedule.ts';
import { type AcmeSettings, acmeSettingsIn, LOCAL_AUTHORITY, orderRefusal } from './settings.ts';
import { managedCertificates, userCertificates } from './stored.ts';

/** No host has this name. */
const PLAN = '';
/** Nor this one. The key notices that the host's clock was set, which no timer does. */
const CLOCK = ' ';
/** A wrong clock causes steps and is often corrected soon, so checks are frequent after a step and then slow down. */
const CLOCK_CHECK_MS = { min: 2000, max: 60_000, growth: 1.1 };
/** A plan reads all routes, so the changes within this time share one. */
const PLAN_DELAY_MS = 20;
/** Counted separately, so that a slow authority does not delay local certificates. */
const STEPS_AT_ONCE = { acme: 4, local: 4 };

export type Issuers = {
  readonly local: (host: string) => Promise<IssuedCertificate>;
  readonly acme: () => Promise<Pick<AcmeIssuer, 'obtain' | 'renewalWindow'>>;
};

type Edit = (stored: StoredCertificate) => StoredCertificate;

const storedOrNew = (view: View, name: string, source: string): StoredCertificate =>
  managedCertificates.get(view, name) ?? StoredCertificate.create({ name, source });

export class CertificateController implements Job {
  readonly name = 'https certificates';
  readonly ignoresTasks = true;
  readonly #term: JobTerm;
  readonly #wallMs: () => number;
  readonly #issuers: Issuers;
  /** The steps in progress, by host. A step that cannot be stored stays here while the loop retries it. */
  readonly #running = new Map<string, Step & { readonly source: string }>();
  /** Hosts that were deployed during a backoff. */
  readonly #deployed = new Set<string>();
  /** The last failure of each host under this leader. */
  readonly #failedAtMs = new Map<string, number>();
  /** The last plan holds while the host's clock is between these times. */
  #planned = { atMs: 0, untilMs: Infinity };
  #clockCheckMs = CLOCK_CHECK_MS.min;

  /** @param wallMs the host's clock, which certificates use */
  constructor(term: JobTerm, wallMs: () => number, issuers: Issuers) {
    this.#term = term;
    this.#wallMs = wallMs;
    this.#issuers = issuers;
  }

  onChanges(changes: readonly Change[], enqueue: Enqueue): void {
    // A new leader first gets every stored service as a change, which is not a deploy.
    if (this.#planned.atMs > 0)
      for (const host of changes.flatMap(deployedHosts)) this.#deployed.add(host);
    if (changes.some(affectsCertificates)) enqueue(PLAN, this.#term.env.nowMs() + PLAN_DELAY_MS);
  }

  *reconcile(host: string, enqueue: Enqueue): Reconciliation {
    if (host === CLOCK) return this.#checkClock(enqueue);
    const step = this.#running.get(host);
    if (step === undefined) return this.#plan(enqueue);
    const { store, env } = this.#term;
    const stored = store.view((view) => storedOrNew(view, host, step.source));
    yield this.#perform(stored, step, store.view(acmeSettingsIn));
    this.#running.delete(host);
    this.#clockCheckMs = CLOCK_CHECK_MS.min;
    enqueue(PLAN, env.nowMs() + PLAN_DELAY_MS);
    return undefined;
  }

  #checkClock(enqueue: Enqueue): number | undefined {
    const { atMs, untilMs } = this.#planned;
    if (untilMs === Infinity) return undefined;
    const nowMs = this.#wallMs();
    if (nowMs < atMs || nowMs >= untilMs) enqueue(PLAN);
    this.#clockCheckMs = Math.min(
      Math.ceil(this.#clockCheckMs * CLOCK_CHECK_MS.growth),
      CLOCK_CHECK_MS.max,
    );
    return this.#term.env.nowMs() + this.#clockCheckMs;
  }

  #plan(enqueue: Enqueue): number | undefined {
    const { store, env } = this.#term;
    const nowMs = this.#wallMs();
    const settings = store.view(acmeSettingsIn);
    const needed = store
      .view((view) => choicesIn(view, nowMs))
      .filter(({ source }) => source !== 'user');
    const used = new Set(needed.map(({ name }) => name));
    const all = new Map(
      [
        ...needed.map(({ name, source }) => StoredCertificate.create({ name, source })),
        ...store.view((view) => managedCertificates.all(view)),
      ].map((stored) => [stored.name, stored]),
    );
    for (const hosts of [this.#deployed, this.#failedAtMs]) {
      for (const host of hosts.keys()) {
        if (all.get(host)?.failure === undefined && !this.#running.has(host)) hosts.delete(host);
      }
    }
    const handovers = store.view((view) => userCertificates.all(view)).map(handoverMs);
    let dueAtMs = Math.min(...handovers.filter((atMs) => atMs > nowMs));
    for (const [host, stored] of all) {
      const source = stored.source === 'acme' ? 'acme' : 'local';
      const step: Step = this.#deployed.has(host)
        ? { action: 'hurry', atMs: 0 }
        : nextStep(
            withPlausibleTimes(stored, nowMs),
            used.has(host),
            source === 'acme' ? settings : LOCAL_AUTHORITY,
          );
      const busy = [...this.#running.values()].filter((each) => each.source === source).length;
      if (step.atMs > nowMs) dueAtMs = Math.min(dueAtMs, step.atMs);
      else if (!this.#running.has(host) && busy < STEPS_AT_ONCE[source]) {
        this.#running.set(host, { ...step, source });
        enqueue(host);
      }
    }
    this.#planned = { atMs: nowMs, untilMs: dueAtMs };
    if (dueAtMs === Infinity) return undefined;
    enqueue(CLOCK);
    // The leader's clock runs at half speed while it is ahead of the host's (LEAD9).
    return Math.max(dueAtMs, env.nowMs() + Math.ceil((dueAtMs - nowMs) / 2));
  }

  #perform(stored: StoredCertificate, { action }: Step, settings: AcmeSettings): Promise<void> {
    const { store } = this.#term;
    if (action === 'issue') return this.#issue(stored, settings);
    if (action === 'check-renewal') return this.#checkRenewal(stored, settings);
    if (action === 'hurry') {
      this.#deployed.delete(stored.name);
      return this.#edit(stored, (each) =>
        withEarlyRetry(each, this.#failedAtMs.get(each.name) ?? 0),
      );
    }
    if (action === 'remove')
      return store.update((tx) => managedCertificates.remove(tx, stored.name));
    const unusedSinceMs = action === 'mark-used' ? 0 : this.#wallMs();
    return this.#edit(stored, (each) => ({ ...each, unusedSinceMs }));
  }

  #edit({ name, source }: StoredCertificate, edit: Edit): Promise<void> {
    const { store, env } = this.#term;
    return store.update((tx) =>
      managedCertificates.put(tx, env.newId, edit(storedOrNew(tx, name, source)), name),
    );
  }

  async #issue(stored: StoredCertificate, settings: AcmeSettings): Promise<void> {
    const { log, signal } = this.#term;
    const { name: host, source } = stored;
    if (source === 'local' && (stored.issued?.notBeforeMs ?? 0) > this.#wallMs()) {
      log.warn(
        { host },
        "replacing a certificate that is not valid yet; check the managers' clocks",
      );
    }
    let edit: Edit;
    try {
      const issued = await (source === 'acme'
        ? this.#order(stored, settings)
        : this.#issuers.local(host));
      log.info({ host, issuer: issued.issuer }, 'obtained a certificate');
      edit = (each) => withIssued(each, issued, this.#wallMs());
    } catch (error) {
      signal.throwIfAborted();
      const reason = whyOf(error);
      const retryAfterMs = error instanceof AcmeError ? error.retryAfterMs : 0;
      const authority = source === 'acme' ? settings : LOCAL_AUTHORITY;
      log.warn({ host, reason }, 'cannot obtain a certificate');
      this.#failedAtMs.set(host, this.#wallMs());
      edit = (each) => withFailure(each, { reason, retryAfterMs }, authority, this.#wallMs());
    }
    await this.#edit(stored, edit);
  }

  async #order(stored: StoredCertificate, settings: AcmeSettings) {
    const refusal = orderRefusal(stored.name, settings);
    if (refusal !== undefined) throw new AcmeError(refusal);
    return (await this.#issuers.acme()).obtain(stored, settings, (order) =>
      this.#edit(stored, (each) => ({ ...each, order })),
    );
  }

  async #checkRenewal(stored: StoredCertificate, settings: AcmeSettings): Promise<void> {
    const { env, log, signal } = this.#term;
    const issuer = await this.#issuers.acme();
    const window = await issuer.renewalWindow(stored, settings).catch((error: unknown) => {
      signal.throwIfAborted();
      log.warn({ host: stored.name, reason: whyOf(error) }, 'cannot read ACME renewal information');
      return undefined;
    });
    const fraction = env.randBelow(10_000) / 10_000;
    await this.#edit(stored, (each) => withRenewalWindow(each, window, fraction, this.#wallMs()));
  }
}
