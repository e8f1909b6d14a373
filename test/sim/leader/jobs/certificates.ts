/** The certificates' controller with an authority that fails, hangs and limits the rate of orders. */
import assert from 'node:assert/strict';
import { AcmeError } from '../../../../src/main/network/https/acme/error.ts';
import {
  CertificateController,
  type Issuers,
} from '../../../../src/main/network/https/controller.ts';
import { managedCertificates } from '../../../../src/main/network/https/stored.ts';
import type { Job, JobTerm, Write } from '../../../../src/main/cluster/store/controller.ts';
import { withLabel } from '../../../../src/shared/model/cluster-labels.ts';
import { HTTPS_LABELS } from '../../../../src/shared/model/routes/https-settings.ts';
import { IssuedCertificate } from '../../../../src/shared/wire/gen/certificates.ts';
import { Service } from '../../../../src/shared/wire/gen/objects.ts';
import type { JobScenario, JobSetting } from './scenario.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

const DIRECTORY = 'https://acme.invalid/directory';
const HOSTS = ['a', 'b', 'c', 'd', 'e', 'f'].map((name) => `${name}.example.com`).concat('a.test');
const LIFE_MS = 6 * DAY;
const CLOCK_ERROR_MS = MINUTE;
/** A failure is stored within this time, unless the term ends first. */
const STORED_MS = 2000;
/** Let's Encrypt's limit for one host. */
const FAILURES_PER_HOUR = 5;
const CALLS_AT_ONCE = 4;

type Term = { readonly signal: AbortSignal; calls: number; endedMs: number };
type Failure = { readonly atMs: number; readonly retryAfterMs: number; readonly term: Term };

export class Certificates implements JobScenario {
  readonly pausesMs = [MINUTE, HOUR, DAY, DAY];
  readonly clockErrorsMs = [0, -CLOCK_ERROR_MS, CLOCK_ERROR_MS];
  readonly #setting: JobSetting;
  readonly #nowMs: () => number;
  /** Since when each host has had a route. */
  readonly #routed = new Map<string, number>();
  /** Each host's failed orders. */
  readonly #failures = new Map<string, Failure[]>();
  readonly #suggestsWindows: boolean;
  #authority: 'up' | 'down' | 'hanging' | 'limiting' = 'up';

  constructor(setting: JobSetting) {
    const { world, store } = setting;
    this.#setting = setting;
    this.#nowMs = world.time.nowMs;
    this.#suggestsWindows = world.chance(50);
    store.watch(({ changes }) => {
      for (const { kind, action, object } of changes) {
        if (kind !== 'service') continue;
        if (action === 'remove') this.#routed.delete(object.id);
        else this.#routed.set(object.id, this.#nowMs());
      }
    });
    world.time.turns.every(HOUR, () => this.#checkValid());
  }

  readonly prepare: Write = (tx) => {
    const cluster = tx.clusters.get('cluster') ?? assert.fail();
    const spec = withLabel(cluster.spec, HTTPS_LABELS.acmeDirectory, DIRECTORY);
    tx.clusters.update({ ...cluster, spec });
    for (const host of HOSTS) toggleRoute(host)(tx);
  };

  jobs(term: JobTerm, wallMs: () => number): readonly Job[] {
    const own = { signal: term.signal, calls: 0, endedMs: Infinity };
    term.signal.addEventListener('abort', () => (own.endedMs = this.#nowMs()));
    return [new CertificateController(term, wallMs, this.#issuers(own, wallMs))];
  }

  act(): void {
    const { world, write } = this.#setting;
    if (world.chance(30)) void write(toggleRoute(world.pick(HOSTS)));
    if (world.chance(60)) return;
    this.#authority = world.pick(['up', 'up', 'down', 'hanging', 'limiting'] as const);
    world.note(`the authority is ${this.#authority}`);
  }

  async finish(): Promise<void> {
    this.#authority = 'up';
    await this.#setting.world.pass(LIFE_MS + 2 * DAY);
  }

  #issuers(term: Term, wallMs: () => number): Issuers {
    const { count } = this.#setting;
    const acme: Awaited<ReturnType<Issuers['acme']>> = {
      obtain: async ({ name: host, issued }) => {
        this.#checkOrder(host, issued);
        await this.#call(term);
        if (this.#authority === 'up') return this.#issue(host, DIRECTORY);
        const retryAfterMs = this.#authority === 'limiting' ? 3 * HOUR : 0;
        count(retryAfterMs > 0 ? 'an order is rate-limited' : 'an order fails');
        this.#failures.getOrInsert(host, []).push({ atMs: this.#nowMs(), retryAfterMs, term });
        throw new AcmeError(`the authority is ${this.#authority}`, { retryAfterMs });
      },
      renewalWindow: async ({ issued }) => {
        await this.#call(term);
        if (this.#authority !== 'up') throw new AcmeError(`the authority is ${this.#authority}`);
        if (issued === undefined || !this.#suggestsWindows) return undefined;
        const startMs = issued.notBeforeMs + 0.6 * LIFE_MS;
        return { startMs, endMs: startMs + 0.1 * LIFE_MS, retryAfterMs: DAY };
      },
    };
    // The local CA runs on the leader, and backdates its certificates.
    const local: Issuers['local'] = async (host) => ({
      ...this.#issue(host, ''),
      notBeforeMs: wallMs() - HOUR,
    });
    return { local, acme: async () => acme };
  }

  async #call(term: Term): Promise<void> {
    const { world, takes, mayInterrupt } = this.#setting;
    term.calls += 1;
    if (term.calls > CALLS_AT_ONCE)
      world.fail(new Error('too many calls to the authority at once'));
    const ms = this.#authority === 'hanging' ? MINUTE : world.upTo(2000);
    mayInterrupt(ms + 300);
    await takes(ms, term.signal);
    term.calls -= 1;
  }

  #issue(host: string, directory: string): IssuedCertificate {
    const { world, count } = this.#setting;
    count('a certificate is issued');
    world.after(LIFE_MS, () => this.#checkValid());
    const notBeforeMs = this.#nowMs();
    const notAfterMs = notBeforeMs + LIFE_MS;
    return IssuedCertificate.create({ names: [host], directory, notBeforeMs, notAfterMs });
  }

  /** CRT5 to CRT7. */
  #checkOrder(host: string, issued: IssuedCertificate | undefined): void {
    const nowMs = this.#nowMs();
    const fail = (what: string): void => this.#setting.world.fail(new Error(`${host} ${what}`));
    const known = (this.#failures.get(host) ?? []).filter(
      ({ atMs, term }) => term.endedMs > atMs + STORED_MS,
    );
    if (known.some(({ atMs, retryAfterMs }) => nowMs < atMs + retryAfterMs - 2 * CLOCK_ERROR_MS)) {
      fail('is ordered before its Retry-After');
    }
    if (known.filter(({ atMs }) => nowMs - atMs < HOUR).length >= FAILURES_PER_HOUR) {
      fail('is ordered too often');
    }
    if (issued !== undefined && nowMs - issued.notBeforeMs < LIFE_MS / 2) {
      fail('is renewed in the first half of its lifetime');
    }
  }

  /** A host may lack a valid certificate only while its route is new, or within the longest backoff of a failure. */
  #checkValid(): void {
    const { world, store } = this.#setting;
    const nowMs = this.#nowMs();
    for (const [host, sinceMs] of this.#routed) {
      const failedMs = this.#failures.get(host)?.at(-1)?.atMs ?? 0;
      if (nowMs < Math.max(sinceMs, failedMs + DAY) + 10 * MINUTE) continue;
      const issued = store.view((view) => managedCertificates.get(view, host))?.issued;
      if ((issued?.notAfterMs ?? 0) <= nowMs)
        world.fail(new Error(`${host} has no valid certificate`));
    }
  }
}

const toggleRoute =
  (host: string): Write =>
  (tx) => {
    const annotations = { name: host, labels: { 'com.skein.route.0': host } };
    if (tx.services.get(host) === undefined) {
      tx.services.create(Service.create({ id: host, spec: { annotations } }));
    } else tx.services.remove(host);
  };
