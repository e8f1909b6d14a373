/** The cluster's root CA, which every node trusts. With its key, it signs node certificates. */
import type { X509Certificate } from 'node:crypto';
import { Role } from '../rpc/authorise.ts';
import { newKey, nodeCertificate, parseRequest, selfSigned } from '../../base/x509/certificates.ts';
import {
  checkKeyMatches,
  checkRootAlgorithm,
  parseCertificates,
  verifyChain,
} from '../../base/x509/chains.ts';
import { rootHash } from './tokens.ts';

const HOUR_MS = 3_600_000;
const MINUTE_MS = 60_000;

export const CA_LIMITS = {
  /** Common name of a root, and the server name of the CA services. */
  name: 'swarm-ca',
  rootValidityMs: 630_720_000_000,
  rootBackdateMs: 5 * MINUTE_MS,
  /** The lifetime of node certificates if the cluster's setting is missing or too short. */
  nodeExpiryDefaultMs: 2160 * HOUR_MS,
  nodeExpiryMinMs: HOUR_MS,
  /** Node certificates are backdated by this much, to tolerate clock skew. */
  nodeBackdateMs: HOUR_MS,
} as const;

/** A node certificate's total validity period for the cluster setting `expiryMs`. */
export function nodeLifeMs(expiryMs: number): number {
  const { nodeExpiryMinMs, nodeExpiryDefaultMs, nodeBackdateMs } = CA_LIMITS;
  return (expiryMs >= nodeExpiryMinMs ? expiryMs : nodeExpiryDefaultMs) + nodeBackdateMs;
}

/** The subject of a node certificate. */
export type NodeName = {
  readonly nodeId: string;
  /** The cluster id. */
  readonly organization: string;
  readonly role: Role;
};

/** The DNS names in a node's certificate. */
export function dnsNames({ nodeId, role }: NodeName): readonly string[] {
  return role === Role.MANAGER ? [role, nodeId, CA_LIMITS.name] : [role, nodeId];
}

/** A root certificate bundle, with its key where this node may sign. */
export class RootCa {
  /** The exact bundle, whose bytes the join tokens are bound to. */
  readonly certificatePem: string;
  readonly keyPem: string | undefined;
  readonly roots: readonly X509Certificate[];

  private constructor(certificatePem: string, keyPem: string | undefined) {
    this.certificatePem = certificatePem;
    this.keyPem = keyPem;
    this.roots = parseCertificates(certificatePem);
  }

  /** A new self-signed root. */
  static async create(nowMs: number): Promise<RootCa> {
    const keyPem = await newKey();
    const notBeforeMs = nowMs - CA_LIMITS.rootBackdateMs;
    const notAfterMs = notBeforeMs + CA_LIMITS.rootValidityMs;
    return new RootCa(selfSigned(keyPem, CA_LIMITS.name, { notBeforeMs, notAfterMs }), keyPem);
  }

  /**
   * Parses a root CA from PEM.
   *
   * @throws CertificateError if a certificate is unreadable or unsuitable, or the key does not
   * match.
   */
  static parse(certificatePem: string, keyPem?: string): RootCa {
    const root = new RootCa(certificatePem, keyPem);
    root.roots.forEach(checkRootAlgorithm);
    const [first] = root.roots;
    if (keyPem !== undefined && first !== undefined) checkKeyMatches(first, keyPem);
    return root;
  }

  /** `sha256:<hex>` of the bundle. */
  get hash(): string {
    return rootHash(this.certificatePem);
  }

  /**
   * Issues a certificate for the key of `csrPem`.
   *
   * @throws CertificateError if the request is invalid; SignerMissingError without the root's key.
   */
  issue(csrPem: string, name: NodeName, time: { nowMs: number; expiryMs: number }): string {
    const { keyPem } = this;
    if (keyPem === undefined) throw new SignerMissingError();
    const begin = time.nowMs - CA_LIMITS.nodeBackdateMs;
    const notBeforeMs = Math.round(begin / MINUTE_MS) * MINUTE_MS;
    const subject = {
      organization: name.organization,
      organizationalUnit: name.role,
      commonName: name.nodeId,
      dnsNames: dnsNames(name),
      notBeforeMs,
      notAfterMs: notBeforeMs + nodeLifeMs(time.expiryMs),
    };
    const issuer = { certificatePem: this.certificatePem, keyPem };
    return nodeCertificate(subject, parseRequest(csrPem).key, issuer);
  }

  /** @throws CertificateError when `chain` does not end in this root or is out of date. */
  verify(chain: readonly X509Certificate[], nowMs: number): X509Certificate {
    return verifyChain(chain, this.roots, nowMs);
  }
}

/** This node has the root's certificate but not its key; signing is retried later. */
export class SignerMissingError extends Error {
  override readonly name = 'SignerMissingError';

  constructor() {
    super('no valid signer found');
  }
}
