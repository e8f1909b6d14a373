/**
 * Gets a node's identity from a cluster: the root CA, whose digest is in the join token, and a
 * certificate for a key that never leaves the node.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs } from '../../../shared/kit/backoff.ts';
import { IssuanceStatusState } from '../../../shared/wire/gen/types.ts';
import type { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import type { Log } from '../../log.ts';
import { Channel, type ChannelTarget, SERVER_NAMES } from '../rpc/client.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { CertificateError, certificateRequest, newKey } from '../../base/x509/certificates.ts';
import { RootCa } from './root.ts';
import { digestHex, parseJoinToken, rootHash, tokenDigest } from './tokens.ts';

const JOIN_LIMITS = {
  attemptsMax: 5,
  attemptPauseMs: 2000,
  rpcTimeoutMs: 5000,
  poll: { firstMs: 1000, maxMs: 30_000 },
} as const;

/** Retry options shared by both calls below. */
type Retrying = {
  readonly log: Log;
  readonly signal: AbortSignal;
  /** Between attempts; default 2 s. */
  readonly pauseMs?: number;
};

/** Codes that are not retried, because the token or request itself is refused. */
const FINAL_CODES: ReadonlySet<Code> = new Set([Code.INVALID_ARGUMENT, Code.PERMISSION_DENIED]);

const isFinal = (error: unknown): boolean =>
  error instanceof CertificateError || (error instanceof RpcError && FINAL_CODES.has(error.code));

/** Tries up to five times, unless the error is final. */
async function withAttempts<T>(
  what: string,
  { log, signal, pauseMs = JOIN_LIMITS.attemptPauseMs }: Retrying,
  attempt: (number: number) => Promise<T>,
): Promise<T> {
  for (let number = 1; ; number += 1) {
    try {
      return await attempt(number);
    } catch (error) {
      signal.throwIfAborted();
      if (number >= JOIN_LIMITS.attemptsMax || isFinal(error)) throw error;
      log.warn({ error, attempt: number }, `cannot ${what}; retrying`);
    }
    await sleep(pauseMs, undefined, { signal });
  }
}

export type FetchRootOptions = Retrying & {
  /** `host:port` of any manager. */
  readonly address: string;
  /** Contains the root's digest. Without a token, the first root received is trusted. */
  readonly token?: string;
};

function checkDigest(rootPem: string, token: string | undefined): void {
  if (token === undefined || token === '') return;
  const { digest } = parseJoinToken(token);
  if (tokenDigest(rootPem) === digest) return;
  throw new CertificateError(
    `remote CA does not match fingerprint. Expected: ${digestHex(digest)}`,
  );
}

/**
 * Downloads the root CA from an unverified manager and verifies it against the token.
 *
 * @throws TokenError; CertificateError `remote CA does not match fingerprint. Expected: …`;
 * RpcError.
 */
export async function fetchRoot(options: FetchRootOptions): Promise<RootCa> {
  if (options.token !== undefined && options.token !== '') parseJoinToken(options.token);
  using channel = new Channel({ to: 'anyone', address: options.address });
  const { signal } = options;
  // Awaited here, so that the channel stays open.
  return await withAttempts('download the root CA certificate', options, async () => {
    const call = { signal, timeoutMs: JOIN_LIMITS.rpcTimeoutMs };
    const { certificate } = await channel.service('CA').GetRootCACertificate({}, call);
    const rootPem = Buffer.from(certificate).toString();
    checkDigest(rootPem, options.token);
    options.log.debug({ root: rootHash(rootPem) }, 'downloaded the root CA certificate');
    return RootCa.parse(rootPem);
  });
}

/** How to reach a manager for an attempt; may differ from attempt to attempt. */
export type Approach = (attempt: number) => ChannelTarget;

export type CertificateOptions = Retrying & {
  /** A renewal's target includes the node's identity; a first request's does not. */
  readonly approach: Approach;
  /** Empty for a renewal. */
  readonly token: string;
  readonly availability: NodeSpecAvailability;
  /** A returning node's ID and key. By default a new key is generated. */
  readonly returning?: Returning | undefined;
};

export type Returning = { readonly nodeId: string; readonly keyPem: string };

/** The target for a first request: no client certificate, and the server must be a CA. */
export const joinApproach =
  (address: string, rootPem: string): Approach =>
  () => ({ to: 'manager', address, rootPem, serverName: SERVER_NAMES.CA });

export type IssuedCertificate = { readonly certificatePem: string; readonly keyPem: string };

const FINISHED: ReadonlySet<IssuanceStatusState> = new Set([
  IssuanceStatusState.ISSUED,
  IssuanceStatusState.ROTATE,
]);

/** Whether a failed status call means that the certificate is still pending. */
const isNotYet = (error: unknown): boolean =>
  error instanceof RpcError && error.code === Code.DEADLINE_EXCEEDED;

async function untilIssued(
  channel: Channel,
  nodeId: string,
  csr: Uint8Array,
  { signal, log }: Retrying,
): Promise<string> {
  const { NodeCertificateStatus } = channel.service('NodeCA');
  const call = { signal, timeoutMs: JOIN_LIMITS.rpcTimeoutMs };
  for (let retries = 0; ; retries += 1) {
    try {
      const { status, certificate } = await NodeCertificateStatus({ nodeId }, call);
      const state = status?.state ?? IssuanceStatusState.UNKNOWN;
      if (state === IssuanceStatusState.FAILED) {
        throw new CertificateError(`the certificate was refused: ${status?.err ?? ''}`);
      }
      // Ignore the result of an earlier request, which has another CSR.
      if (FINISHED.has(state) && certificate && Buffer.from(certificate.csr).equals(csr)) {
        return Buffer.from(certificate.certificate).toString();
      }
    } catch (error) {
      if (!isNotYet(error)) throw error;
      const text =
        'this node\'s certificate is not signed yet; run "skein node ls" on a manager to see why';
      log.info({ node: nodeId }, text);
    }
    await sleep(backoffMs(JOIN_LIMITS.poll, retries), undefined, { signal });
  }
}

/**
 * Requests a certificate, for a new key unless the node is returning. The caller verifies and
 * stores it.
 *
 * @throws RpcError, e.g. InvalidArgument `A valid join token is necessary to join this cluster`;
 * CertificateError if the signer refused.
 */
export async function requestCertificate(options: CertificateOptions): Promise<IssuedCertificate> {
  const { returning } = options;
  const keyPem = returning?.keyPem ?? (await newKey());
  const csr = Buffer.from(certificateRequest(keyPem, returning?.nodeId));
  const { token, availability, signal } = options;
  return withAttempts('get a certificate', options, async (attempt) => {
    using channel = new Channel(options.approach(attempt));
    const request = { csr, token, availability };
    const call = { signal, timeoutMs: JOIN_LIMITS.rpcTimeoutMs };
    const { nodeId } = await channel.service('NodeCA').IssueNodeCertificate(request, call);
    return { certificatePem: await untilIssued(channel, nodeId, csr, options), keyPem };
  });
}
