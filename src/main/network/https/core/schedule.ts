/** When a managed certificate is ordered, renewed, retried and removed (CRT5 to CRT8). */
import { isInFuture } from '../../../../shared/model/time.ts';
import type {
  CertificateFailure,
  IssuedCertificate,
  StoredCertificate,
} from '../../../../shared/wire/gen/certificates.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

export const KEEP_UNUSED_MS = 30 * DAY;

/** Four attempts in the first hour: Let's Encrypt allows five failed validations of a host per hour. */
const BACKOFF_MS = [MINUTE, 5 * MINUTE, 15 * MINUTE, HOUR, 2 * HOUR, 4 * HOUR];
const BACKOFF_MAX_MS = 6 * HOUR;
/** The shortest backoff when a deploy or the certificate's expiry brings a retry forward. */
const HURRIED_MS = 15 * MINUTE;
const FAILURES_PER_HOUR = 5;
const RETRY_AFTER_MAX_MS = 7 * DAY;
const CHECK_MS = { min: MINUTE, usual: 6 * HOUR, max: DAY };

/** The current ACME settings. Both are empty for the local CA. */
export type Authority = { readonly directory: string; readonly digest: string };

export type Step = {
  readonly action: 'issue' | 'hurry' | 'check-renewal' | 'mark-used' | 'mark-unused' | 'remove';
  readonly atMs: number;
};

/** When the CA's hourly limit of failures allows another attempt. A shortened backoff must not end earlier. */
const limitEndMs = (count: number, sinceMs: number): number =>
  count < FAILURES_PER_HOUR ? 0 : sinceMs + HOUR;

export const blockedUntilMs = ({ failure }: StoredCertificate, { directory }: Authority): number =>
  failure?.directory === directory ? failure.blockedUntilMs : 0;

/**
 * Resets times that a wrong clock set far in the future, so that their steps are due now (CRT16). An ACME certificate's
 * start is left alone: it comes from the CA, so if it is in the future, this host's clock is behind.
 */
export function withPlausibleTimes(stored: StoredCertificate, nowMs: number): StoredCertificate {
  const { source, issued, failure, renewAtMs, checkAtMs } = stored;
  const atMost = (atMs: number, waitMs: number): number =>
    isInFuture(atMs, nowMs + waitMs) ? 0 : atMs;
  const isEarly = source === 'local' && issued !== undefined && issued.notBeforeMs > nowMs;
  const isAfterExpiry = issued !== undefined && renewAtMs > issued.notAfterMs;
  const plausibleMs = isAfterExpiry ? atMost(renewAtMs, HOUR) : renewAtMs;
  return {
    ...stored,
    renewAtMs: isEarly ? 0 : plausibleMs,
    checkAtMs: atMost(checkAtMs, CHECK_MS.max),
    failure: failure && {
      ...failure,
      retryAtMs:
        atMost(failure.retryAtMs, BACKOFF_MS[failure.count - 1] ?? BACKOFF_MAX_MS) ||
        atMost(failure.blockedUntilMs, RETRY_AFTER_MAX_MS),
      blockedUntilMs: atMost(failure.blockedUntilMs, RETRY_AFTER_MAX_MS),
    },
  };
}

export function issueAtMs(stored: StoredCertificate, authority: Authority): number {
  const { issued, failure, order, renewalRequested } = stored;
  if (failure !== undefined) {
    const backsOff = failure.settings === authority.digest && !renewalRequested;
    return Math.max(backsOff ? failure.retryAtMs : 0, blockedUntilMs(stored, authority));
  }
  const isCurrent = issued?.directory === authority.directory;
  return isCurrent && order === undefined && !renewalRequested ? stored.renewAtMs : 0;
}

export function nextStep(stored: StoredCertificate, isUsed: boolean, authority: Authority): Step {
  if (!isUsed) {
    if (stored.unusedSinceMs === 0) return { action: 'mark-unused', atMs: 0 };
    // The backoff outlives the route, so that redeploying in a loop does not exceed a rate limit.
    const atMs =
      stored.issued === undefined && stored.order === undefined
        ? (stored.failure?.retryAtMs ?? 0)
        : stored.unusedSinceMs + KEEP_UNUSED_MS;
    return { action: 'remove', atMs };
  }
  if (stored.unusedSinceMs !== 0) return { action: 'mark-used', atMs: 0 };
  const atMs = issueAtMs(stored, authority);
  return stored.source === 'acme' && stored.failure === undefined && stored.checkAtMs < atMs
    ? { action: 'check-renewal', atMs: stored.checkAtMs }
    : { action: 'issue', atMs };
}

export function withIssued(
  stored: StoredCertificate,
  issued: IssuedCertificate,
  nowMs: number,
): StoredCertificate {
  const { notBeforeMs, notAfterMs } = issued;
  const twoThirdsMs = Math.floor(notBeforeMs + ((notAfterMs - notBeforeMs) * 2) / 3);
  return {
    ...stored,
    issued,
    order: undefined,
    failure: undefined,
    renewalRequested: false,
    // The minimum prevents a loop of orders when this host's clock is far ahead.
    renewAtMs: twoThirdsMs > nowMs ? twoThirdsMs : nowMs + HOUR,
    checkAtMs: nowMs + HOUR,
  };
}

export function withFailure(
  stored: StoredCertificate,
  { reason, retryAfterMs }: { readonly reason: string; readonly retryAfterMs: number },
  { directory, digest }: Authority,
  nowMs: number,
): StoredCertificate {
  const count = (stored.failure?.settings === digest ? stored.failure.count : 0) + 1;
  const blockedMs = retryAfterMs === 0 ? 0 : nowMs + Math.min(retryAfterMs, RETRY_AFTER_MAX_MS);
  const toExpiryMs = Math.abs((stored.issued?.notAfterMs ?? Infinity) - nowMs);
  const waitMs = Math.min(
    BACKOFF_MS[count - 1] ?? BACKOFF_MAX_MS,
    Math.max(HURRIED_MS, Math.floor(toExpiryMs / 4)),
  );
  const sinceMs = Math.min(stored.failure?.sinceMs ?? nowMs, nowMs);
  const failure: CertificateFailure = {
    count,
    reason,
    sinceMs,
    retryAtMs: Math.max(nowMs + waitMs, blockedMs, limitEndMs(count, sinceMs)),
    blockedUntilMs: blockedMs,
    directory,
    settings: digest,
  };
  return { ...stored, failure, renewalRequested: false };
}

/** Brings the next attempt forward after a deploy, which may have fixed the cause of the failure. */
export function withEarlyRetry(stored: StoredCertificate, failedAtMs: number): StoredCertificate {
  const { failure } = stored;
  if (failure === undefined) return stored;
  const earlyMs = Math.max(
    failedAtMs + HURRIED_MS,
    failure.blockedUntilMs,
    limitEndMs(failure.count, failure.sinceMs),
  );
  return { ...stored, failure: { ...failure, retryAtMs: Math.min(failure.retryAtMs, earlyMs) } };
}

/** The period in which the CA suggests renewing a certificate (RFC 9773). */
export type RenewalWindow = {
  readonly startMs: number;
  readonly endMs: number;
  readonly retryAfterMs: number;
};

/** @param fraction a random number from 0 to 1, which spreads the renewals over the window */
export function withRenewalWindow(
  stored: StoredCertificate,
  window: RenewalWindow | undefined,
  fraction: number,
  nowMs: number,
): StoredCertificate {
  const pauseMs = window?.retryAfterMs || CHECK_MS.usual;
  const checkAtMs = nowMs + Math.min(Math.max(pauseMs, CHECK_MS.min), CHECK_MS.max);
  if (window === undefined || window.endMs > (stored.issued?.notAfterMs ?? 0)) {
    return { ...stored, checkAtMs };
  }
  const { startMs, endMs } = window;
  const isInside = stored.renewAtMs >= startMs && stored.renewAtMs <= endMs;
  const renewAtMs = isInside
    ? stored.renewAtMs
    : Math.floor(startMs + (endMs - startMs) * fraction);
  return { ...stored, checkAtMs, renewAtMs };
}
