/** Root CA rotation through a cluster update: forced, or to a supplied root (CTL56 to CTL58). */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import type { Cluster } from '../../../shared/wire/gen/objects.ts';
import {
  type CAConfig,
  type ExternalCA,
  ExternalCACAProtocol,
  type RootCA,
} from '../../../shared/wire/gen/types.ts';
import { CertificateError } from '../../base/x509/certificates.ts';
import { validity } from '../../base/x509/chains.ts';
import { type Authorities, UnreachedError } from '../../cluster/ca/external.ts';
import { RootCa } from '../../cluster/ca/root.ts';
import { rotatingTo, type Successor } from '../../cluster/ca/rotation.ts';
import {
  checkForRoot,
  isSameRoot,
  requestForRoot,
  urlsFor,
} from '../../cluster/ca/signing-request.ts';
import { internal, invalidArgument } from '../../../shared/rpc/refusals.ts';

/** A new root's minimum remaining lifetime, so that the next rotation is not due soon. */
const LIFE_LEFT_MS = 365 * 24 * 3_600_000;

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
const isForced = ({ rootCa }: Cluster, { forceRotate }: CAConfig): boolean =>
  forceRotate !== rootCa.lastForcedRotation;

export type RootContext = {
  readonly nowMs: () => number;
  readonly authorities: Authorities;
};

/**
 * The root CA that the update requests; undefined if it is unchanged.
 *
 * @throws RpcError InvalidArgument if the root is invalid, or has no signer
 */
export async function wantedRoot(
  cluster: Cluster,
  requested: CAConfig,
  around: RootContext,
): Promise<Successor | undefined> {
  if (requested.signingCaKey.length > 0 && requested.signingCaCert.length === 0) {
    throw invalidArgument(
      'if a signing CA key is provided, the signing CA cert must also be provided',
    );
  }
  const { rootCa, spec } = cluster;
  const isOther = !deepEqual(requested.externalCas, spec.caConfig.externalCas);
  if (isOther) inWords(() => requested.externalCas.forEach(checkAuthority));
  const given =
    requested.signingCaCert.length > 0 ? givenRoot(requested, around.nowMs()) : undefined;
  const isRootAsked = given !== undefined || isForced(cluster, requested);
  if (!isOther && !isRootAsked) return undefined;

  const mustReach = (what: string, caCert: Uint8Array): Promise<void> =>
    reached(what, caCert, urlsFor(caCert, cluster, requested.externalCas), around.authorities);
  const isCurrent = given !== undefined && isSameRoot(requested.signingCaCert, rootCa.caCert);
  const hasKey = rootCa.caKey.length > 0 || (isCurrent && given.keyPem !== undefined);
  if (!hasKey) await mustReach('current', rootCa.caCert);
  const { rootRotation: running } = rootCa;
  if (!isRootAsked) {
    if (running?.caKey.length === 0) await mustReach('next', running.caCert);
    return undefined;
  }
  if (given !== undefined && given.keyPem === undefined) {
    await mustReach('desired', requested.signingCaCert);
  }
  const root = given ?? (await RootCa.create(around.nowMs()));
  const isKnown =
    isCurrent || (running && isSameRoot(running.caCert, requested.signingCaCert)) === true;
  if (hasKey || isKnown) return { root };
  return { root, vouched: await vouchedOutside(cluster, requested, root, around) };
}

/** @throws CertificateError if the external CA's settings are invalid */
function checkAuthority({ protocol, url, caCert }: ExternalCA): void {
  if (protocol !== ExternalCACAProtocol.CFSSL) {
    throw new CertificateError(`unsupported external CA protocol ${String(protocol)}; use cfssl`);
  }
  if (!URL.canParse(url) || new URL(url).protocol !== 'https:') {
    throw new CertificateError(`invalid external CA URL "${url}"; use an https URL`);
  }
  if (caCert.length > 0) RootCa.parse(textOf(caCert));
}

/** @throws RpcError InvalidArgument unless one of the root's external CAs is reachable */
async function reached(
  what: string,
  caCert: Uint8Array,
  urls: readonly string[],
  authorities: Authorities,
): Promise<void> {
  if (urls.length > 0 && (await authorities.isReached({ urls, rootPem: textOf(caCert) }))) return;
  throw invalidArgument(
    `there must be at least one valid, reachable external CA corresponding to the ${what} CA certificate`,
  );
}

/** Has the current root's external CA cross-sign the next root, whose key the cluster has. */
async function vouchedOutside(
  cluster: Cluster,
  requested: CAConfig,
  next: RootCa,
  { nowMs, authorities }: RootContext,
): Promise<string> {
  if (next.keyPem === undefined) {
    throw invalidArgument(
      'rotating from one external CA to a different external CA is not supported',
    );
  }
  const { caCert } = cluster.rootCa;
  const urls = urlsFor(caCert, cluster, requested.externalCas);
  try {
    const at = { urls, rootPem: textOf(caCert) };
    const pem = await authorities.sign(requestForRoot(next), at);
    checkForRoot(pem, next, RootCa.parse(textOf(caCert)), nowMs());
    return pem;
  } catch (error) {
    if (!(error instanceof CertificateError || error instanceof UnreachedError)) throw error;
    const what = 'unable to generate a cross-signed certificate for root rotation';
    throw internal(`${what}: ${error.message}`);
  }
}

/** Validates the root CA in the request, with its key if it has one. */
function givenRoot({ signingCaCert, signingCaKey }: CAConfig, nowMs: number): RootCa {
  const keyPem = signingCaKey.length === 0 ? undefined : textOf(signingCaKey);
  const root = inWords(() => RootCa.parse(textOf(signingCaCert), keyPem));
  const [certificate, other] = root.roots;
  if (certificate === undefined || other !== undefined) {
    throw invalidArgument('the desired CA certificate cannot contain multiple certificates');
  }
  if (!certificate.ca || !certificate.verify(certificate.publicKey)) {
    throw invalidArgument('the desired CA certificate is not a self-signed root CA certificate');
  }
  if (validity(certificate).notAfterMs < nowMs + LIFE_LEFT_MS) {
    throw invalidArgument('CA certificate expires too soon');
  }
  return root;
}

/** Converts a CertificateError to RpcError InvalidArgument. */
function inWords<T>(fn: () => T): T {
  try {
    return fn();
  } catch (error) {
    throw error instanceof CertificateError ? invalidArgument(error.message) : error;
  }
}

/**
 * The cluster's root CA after requesting `next`. Requesting the current root cancels a rotation,
 * and requesting the rotation's target only updates its key.
 */
export function rootAfter(
  cluster: Cluster,
  requested: CAConfig,
  next: Successor | undefined,
): RootCA {
  const rootCa = { ...cluster.rootCa, lastForcedRotation: requested.forceRotate };
  if (next === undefined) return rootCa;
  const { root } = next;
  const caKey = Buffer.from(root.keyPem ?? '');
  const caCert = Buffer.from(root.certificatePem);
  if (isSameRoot(rootCa.caCert, caCert)) return { ...rootCa, caKey, rootRotation: undefined };
  const { rootRotation } = rootCa;
  if (rootRotation !== undefined && isSameRoot(rootRotation.caCert, caCert)) {
    return { ...rootCa, rootRotation: { ...rootRotation, caKey } };
  }
  return inWords(() => {
    const current = RootCa.parse(textOf(rootCa.caCert));
    const isSame = root.roots.some(({ publicKey }) =>
      current.roots[0]?.publicKey.equals(publicKey),
    );
    if (isSame) throw invalidArgument('Cannot update to a cert with an identical key');
    return rotatingTo(rootCa, next);
  });
}

/** The update's external CAs. When the root changes, each must name its root explicitly. */
export function authoritiesAfter(
  { rootCa }: Cluster,
  { externalCas }: CAConfig,
  next: Successor | undefined,
): readonly ExternalCA[] {
  if (next === undefined) return externalCas;
  return externalCas.map((one) =>
    one.caCert.length > 0 ? one : { ...one, caCert: rootCa.caCert },
  );
}
