/** What the leader's `Edge` service needs from the certificates and the cluster's settings. */
import type { EdgeCertificate, EdgeTable } from '../../../shared/wire/gen/edge.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { View } from '../../cluster/store/view.ts';

export type EdgeSupply = Pick<EdgeTable, 'acmeThumbprint' | 'trustedProxies' | 'requestLog'> & {
  readonly certificates: readonly EdgeCertificate[];
  /** Asked only about Skein nodes. An entry node receives the private keys of all sites. */
  readonly isEntry: (node: Node) => boolean;
};

/** Called after a service, secret, resource or the cluster has changed, and only while a route exists. */
export type ReadEdgeSupply = (view: View) => EdgeSupply;
