/**
 * Signs the pending certificate requests of joining and renewing nodes, locally or through an
 * external CA.
 */
import { createHash } from 'node:crypto';
import type { Cluster, Node } from '../../../../shared/wire/gen/objects.ts';
import { durationMs } from '../../../../shared/model/time.ts';
import { CertificateError } from '../../../base/x509/certificates.ts';
import { issued, needsCertificate, refused, waiting } from '../../../cluster/ca/core/issuance.ts';
import { type Authorities, UnreachedError } from '../../../cluster/ca/external.ts';
import { type NodeName, SignerMissingError } from '../../../cluster/ca/root.ts';
import { type Signing, signingOf } from '../../../cluster/ca/rotation.ts';
import { roleOf } from '../../../cluster/ca/security-context.ts';
import { checkForNode, requestForNode, urlsFor } from '../../../cluster/ca/signing-request.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type {
  Controller,
  Leading,
  Reconciliation,
  Enqueue,
} from '../../../cluster/store/controller.ts';

/** Retry delay while no CA can sign. */
const TRY_AGAIN_MS = 10_000;

/** What signing needs besides the store. */
export type Signer = {
  /** The host's clock, because peers validate certificates against theirs. */
  readonly wallMs: () => number;
  /** The certificate chain that this manager presents. */
  readonly shown: () => string;
  /** The client for external CAs. */
  readonly authorities: Authorities;
};

/** A pending certificate request. */
type Request = { readonly node: Node; readonly cluster: Cluster };

export class Certificates implements Controller {
  readonly name = 'certificates';
  readonly ignoresTasks = true;
  readonly #leading: Leading;
  readonly #outside: Signer;
  /** Nodes waiting for the root CA's key or a reachable external CA. */
  readonly #unsigned = new Set<string>();
  #signing: { readonly digest: string; readonly signing: Signing } | undefined;

  constructor(leading: Leading, outside: Signer) {
    this.#leading = leading;
    this.#outside = outside;
  }

  onChanges(changes: readonly Change[], enqueue: Enqueue): void {
    for (const change of changes) {
      if (change.kind === 'node') {
        if (change.action === 'remove' || !needsCertificate(change.object)) continue;
        if (change.action === 'create' || isNews(change.old, change.object))
          enqueue(change.object.id);
      } else if (change.kind === 'cluster' && change.action === 'update') {
        const { old, object: now } = change;
        if (old.rootCa === now.rootCa && old.spec.caConfig === now.spec.caConfig) continue;
        for (const id of this.#unsigned) enqueue(id);
        this.#unsigned.clear();
      }
    }
  }

  *reconcile(nodeId: string): Reconciliation {
    const request = this.#request(nodeId);
    if (request === undefined) return undefined;
    const { cluster } = request;
    const { caCert } = cluster.rootCa.rootRotation ?? cluster.rootCa;
    const urls = urlsFor(caCert, cluster, cluster.spec.caConfig.externalCas);
    const how = { sign: () => this.#issue(request) };
    if (urls.length > 0) {
      yield this.#ask(request, urls).then(
        (pem) => void (how.sign = () => pem),
        (error: unknown) => {
          how.sign = () => {
            throw error;
          };
        },
      );
    }
    const node = this.#request(nodeId)?.node;
    // If the request changed meanwhile, the node is reconciled again.
    if (node === undefined || isNews(request.node, node)) return undefined;
    const answered = this.#answer(node, how.sign);
    if (answered !== node) yield (tx) => tx.nodes.update(answered);
    if (!needsCertificate(answered)) return undefined;
    this.#unsigned.add(nodeId);
    return this.#leading.env.nowMs() + TRY_AGAIN_MS;
  }

  /** The node's pending request, if any. */
  #request(nodeId: string): Request | undefined {
    const { node, cluster } = this.#leading.store.head((view) => ({
      node: view.nodes.get(nodeId),
      cluster: [...view.clusters.all()].at(0),
    }));
    const isWaiting = node !== undefined && cluster !== undefined && needsCertificate(node);
    return isWaiting ? { node, cluster } : undefined;
  }

  /** The node with its certificate, or with the reason why it is refused or delayed. */
  #answer(node: Node, sign: () => string): Node {
    try {
      // Not a pooled Buffer, which would pin a 64 KiB page for as long as the node exists.
      return issued(node, new TextEncoder().encode(sign()));
    } catch (error) {
      const { log } = this.#leading;
      if (error instanceof SignerMissingError || error instanceof UnreachedError) {
        const later = waiting(node, error.message);
        if (later !== node)
          log.warn({ node: node.id, error }, 'cannot sign a certificate yet; retrying');
        return later;
      }
      if (!(error instanceof CertificateError)) throw error;
      log.warn({ node: node.id, error }, 'refused a certificate request');
      return refused(node, error.message);
    }
  }

  #issue(request: Request): string {
    const { csr, name } = desiredOf(request);
    const { cluster } = request;
    // Read for every certificate, so that a changed setting applies immediately.
    const expiryMs = durationMs(cluster.spec.caConfig.nodeCertExpiry);
    const { root, chain } = this.#signingOf(cluster);
    return root.issue(csr, name, { nowMs: this.#outside.wallMs(), expiryMs }) + chain;
  }

  /** Requests the certificate from an external CA. */
  async #ask(request: Request, urls: readonly string[]): Promise<string> {
    const { csr, name } = desiredOf(request);
    const { authorities, wallMs } = this.#outside;
    const { root, chain } = this.#signingOf(request.cluster);
    // During a root rotation, the CA may present a certificate from either root.
    const rootPem = `${root.certificatePem}\n${textOf(request.cluster.rootCa.caCert)}`;
    const pem = await authorities.sign(requestForNode(csr, name), { urls, rootPem });
    checkForNode(pem, csr, name, { root, nowMs: wallMs() });
    return `${pem.trimEnd()}\n${chain}`;
  }

  #signingOf({ rootCa }: Cluster): Signing {
    const { caCert, caKey, rootRotation } = rootCa;
    const held = this.#outside.shown();
    const hash = createHash('sha256').update(held);
    for (const part of [caCert, caKey, rootRotation?.caCert, rootRotation?.caKey]) {
      hash.update(`${part?.length ?? 0}`).update(part ?? '');
    }
    const digest = hash.digest('hex');
    if (this.#signing?.digest === digest) return this.#signing.signing;
    const signing = signingOf(rootCa, held);
    this.#signing = { digest, signing };
    return signing;
  }
}

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString();

const desiredOf = ({
  node,
  cluster,
}: Request): { readonly csr: string; readonly name: NodeName } => ({
  csr: textOf(node.certificate.csr),
  name: { nodeId: node.id, organization: cluster.id, role: roleOf(node.certificate.role) },
});

/** Whether the node's request has changed. */
const isNews = (old: Node, { certificate, spec }: Node): boolean =>
  old.certificate.status.state !== certificate.status.state ||
  old.spec.membership !== spec.membership ||
  Buffer.compare(old.certificate.csr, certificate.csr) !== 0;
