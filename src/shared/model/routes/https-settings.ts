/** The cluster's settings for the HTTPS proxy and for ACME. They are labels of the cluster spec. */
import type { Node } from '../../wire/gen/objects.ts';
import type { ClusterSpec } from '../../wire/gen/specs.ts';
import { formatSubnet, parseAddress, parseSubnet } from '../addresses.ts';
import { constraintTest, NODE_LABEL_PREFIX, parseConstraints } from '../placement/constraints.ts';
import { LABELS } from '../labels/table.ts';

export const HTTPS_LABELS = {
  acmeEmail: LABELS.httpsAcmeEmail.key,
  acmeDirectory: LABELS.httpsAcmeDirectory.key,
  /** PEM: the roots that the ACME server's own certificate is verified with. */
  acmeCa: LABELS.httpsAcmeCa.key,
  /** Comma-separated subnets. */
  trustedProxies: LABELS.httpsTrustedProxies.key,
  /** Comma-separated constraints. */
  entryNodes: LABELS.httpsEntryNodes.key,
  /** `on` or `off`. */
  requestLog: LABELS.httpsRequestLog.key,
} as const;

export type HttpsSetting = keyof typeof HTTPS_LABELS;

export const TRUSTED_PROXIES_MAX = 200;
export const CERTIFICATE_LIMITS = { fileBytes: 32 << 10, added: 100 } as const;

export const itemsOf = (text = ''): string[] =>
  text
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '');

/** A subnet or a single address, in CIDR notation. */
export function proxySubnet(text: string): string | undefined {
  const family = parseAddress(text)?.family;
  const subnet = parseSubnet(family === undefined ? text : `${text}/${family === 4 ? 32 : 128}`);
  return subnet && formatSubnet(subnet);
}

/** The subnets whose `X-Forwarded-*` headers are kept, in CIDR notation. */
export const trustedProxiesOf = ({ annotations }: ClusterSpec): string[] =>
  itemsOf(annotations.labels[HTTPS_LABELS.trustedProxies]).flatMap(
    (text) => proxySubnet(text) ?? [],
  );

/** Entry nodes receive private keys, so only facts that a node cannot set for itself may select them. */
export function entryNodesProblem(text: string): string | undefined {
  const parsed = parseConstraints(itemsOf(text));
  if (!parsed.ok) return parsed.error;
  const unsafe = parsed.constraints.find(
    ({ key }) =>
      !/^node\.(id|role)$/i.test(key) && !key.toLowerCase().startsWith(NODE_LABEL_PREFIX),
  );
  return (
    unsafe && `${unsafe.key} cannot select entry nodes; use node.labels.NAME, node.role or node.id`
  );
}

/** Whether a node serves routes and may receive their keys. By default every node does. */
export function entryNodeTest({ annotations }: ClusterSpec): (node: Node) => boolean {
  const text = annotations.labels[HTTPS_LABELS.entryNodes] ?? '';
  return entryNodesProblem(text) === undefined ? constraintTest(itemsOf(text)) : () => false;
}

export const logsRequests = ({ annotations }: ClusterSpec): boolean =>
  annotations.labels[HTTPS_LABELS.requestLog] !== 'off';
