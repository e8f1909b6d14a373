/**
 * Renews a node's certificate before it expires, or on demand. Failed attempts are retried with
 * exponential backoff.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import type { Env } from '../../../shared/kit/env.ts';
import type { Log } from '../../log.ts';
import { Role } from '../rpc/authorise.ts';
import type { ChannelTarget } from '../rpc/client.ts';
import { CertificateError } from '../../base/x509/certificates.ts';
import { RENEWAL_LIMITS, renewalDelayMs, renewalRetryMs } from './core/renewal.ts';
import { joinApproach, requestCertificate } from './join.ts';
import type { Headers } from './encrypted-headers.ts';
import { type NodeIdentity, readIdentity, type SecurityContext } from './security-context.ts';

export type RenewerOptions = {
  readonly security: SecurityContext;
  /**
   * The target of attempt number `attempt` (from 1). A manager tries its own control socket first,
   * then another manager.
   */
  readonly approach: (attempt: number, identity: NodeIdentity) => ChannelTarget;
  /** The key file's headers for a new certificate; unchanged by default. */
  readonly headers?: (next: NodeIdentity, kept: Headers) => Headers;
  readonly env: Env;
  readonly log: Log;
  /** Overridden only in tests. */
  readonly pauses?: Pauses;
};

export type Pauses = {
  readonly forcedDelayMs: number;
  /** The delay after this many consecutive failures. */
  readonly backoffMs: (failures: number) => number;
};

const PAUSES: Pauses = { forcedDelayMs: RENEWAL_LIMITS.forcedDelayMs, backoffMs: renewalRetryMs };

/** Longer waits are split, because timers overflow at 2^31 ms. */
const WAIT_PIECE_MS = 86_400_000;
/** How soon a certificate is replaced that is not valid any more, because the clock was set. */
const CLOCK_CHECK_MS = 5000;

export class Renewer {
  readonly #options: RenewerOptions;
  readonly #pauses: Pauses;
  readonly #stopping = new AbortController();
  /** Aborted to interrupt the current wait. */
  #waking = new AbortController();
  /** Undefined unless a renewal is forced. */
  #forced: { readonly role: Role | undefined } | undefined;
  #running: Promise<void> | undefined;

  constructor(options: RenewerOptions) {
    this.#options = options;
    this.#pauses = options.pauses ?? PAUSES;
  }

  start(): void {
    this.#running ??= this.#run();
  }

  /**
   * Renews now; with `role`, until the certificate has that role. Without `role`, a previously
   * requested one still applies.
   */
  force(role?: Role): void {
    this.#forced = { role: role ?? this.#forced?.role };
    this.#waking.abort();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#waking.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    let failures = 0;
    while (!this.#stopping.signal.aborted) {
      // The node is cut off meanwhile. If it becomes the leader, no other node can renew before it has.
      if (this.#isReturning) failures = Math.min(failures, 1);
      if (failures > 0) await this.#wait(this.#pauses.backoffMs(failures));
      else if (this.#forced === undefined) await this.#untilDue();
      if (this.#stopping.signal.aborted) return;
      const forced = this.#forced;
      failures = (await this.#attempt()) ? 0 : failures + 1;
      // A new force request resets the backoff.
      if (this.#forced !== forced) failures = 0;
    }
  }

  async #untilDue(): Promise<void> {
    const { security, env } = this.#options;
    const dueMs = env.nowMs() + renewalDelayMs(security.identity, env);
    // A jump ahead within the validity period is noticed only once a day, so a brief one causes no renewal.
    let leftMs = 0;
    while (this.#forced === undefined && !this.#stopping.signal.aborted) {
      if (leftMs <= 0) leftMs = Math.min(dueMs - env.nowMs(), WAIT_PIECE_MS);
      if (leftMs <= 0 || this.#isReturning) return;
      await this.#wait(Math.min(leftMs, CLOCK_CHECK_MS));
      leftMs -= CLOCK_CHECK_MS;
    }
  }

  /** Waits for `forMs`, or until `stop` or `force`. */
  async #wait(forMs: number): Promise<void> {
    this.#waking = new AbortController();
    if (this.#stopping.signal.aborted) return;
    await sleep(forMs, undefined, { signal: this.#waking.signal }).catch(() => undefined);
  }

  /** One renewal; true when the node has its new certificate. */
  async #attempt(): Promise<boolean> {
    const forced = this.#forced;
    const { log } = this.#options;
    try {
      if (forced !== undefined) await sleep(this.#pauses.forcedDelayMs, undefined, this.#signal);
      await this.#renew(forced?.role);
      if (this.#forced === forced) this.#forced = undefined;
      return true;
    } catch (error) {
      if (!this.#stopping.signal.aborted) log.warn({ error }, 'cannot renew the node certificate');
      return false;
    }
  }

  get #signal(): { readonly signal: AbortSignal } {
    return { signal: this.#stopping.signal };
  }

  /** Whether the certificate is not valid now, and can be replaced without a join token. */
  get #isReturning(): boolean {
    const { role, notBeforeMs, notAfterMs } = this.#options.security.identity;
    const nowMs = this.#options.env.nowMs();
    return nowMs < notBeforeMs || (role === Role.MANAGER && notAfterMs < nowMs);
  }

  async #renew(role: Role | undefined): Promise<void> {
    const { security, approach, headers, env, log } = this.#options;
    const before = security.identity;
    // The others accept a returning node only with the key that they have certified last (NODE21).
    // With a new key, a lost response would lock this node out.
    const returning = this.#isReturning
      ? { nodeId: before.nodeId, keyPem: before.credentials.keyPem }
      : undefined;
    const issued = await requestCertificate({
      returning,
      approach: (attempt) => {
        const target = approach(attempt, security.identity);
        // Managers refuse a worker's invalid certificate, so it proves only its key.
        const isAnonymous = returning && before.role === Role.WORKER && target.to === 'manager';
        return isAnonymous ? joinApproach(target.address, target.rootPem)(attempt) : target;
      },
      token: '',
      availability: NodeSpecAvailability.ACTIVE,
      pauseMs: 0,
      log,
      signal: this.#stopping.signal,
    });
    const { rootPem } = security.credentials;
    const next = readIdentity({ ...issued, rootPem }, env.nowMs());
    if (role !== undefined && next.role !== role) {
      throw new CertificateError(`expected a certificate for ${role}, got one for ${next.role}`);
    }
    await security.renew(issued, env.nowMs(), headers);
    log.info({ role: next.role, was: before.role }, 'renewed the node certificate');
    if (returning !== undefined) this.force();
  }
}
