/** The cluster as clients see it, with all keys removed. */
import { Cluster } from '../../../shared/wire/gen/objects.ts';
import type { RootCA } from '../../../shared/wire/gen/types.ts';
import { EMPTY_BYTES } from '../../../shared/wire/runtime.ts';

/** Defaults for unset fields. */
const DEFAULT_ADDRESS_POOL = ['10.0.0.0/8'];
const DEFAULT_SUBNET_SIZE = 24;
const DEFAULT_VXLAN_PORT = 4789;

/** Uses an allowlist, so that new fields are hidden by default. */
export function redactedCluster(cluster: Cluster): Cluster {
  const { spec, defaultAddressPool } = cluster;
  return Cluster.create({
    id: cluster.id,
    meta: cluster.meta,
    spec: {
      ...spec,
      caConfig: { ...spec.caConfig, signingCaCert: EMPTY_BYTES, signingCaKey: EMPTY_BYTES },
    },
    rootCa: redactedRoot(cluster.rootCa),
    blacklistedCertificates: cluster.blacklistedCertificates,
    defaultAddressPool: defaultAddressPool.length > 0 ? defaultAddressPool : DEFAULT_ADDRESS_POOL,
    subnetSize: cluster.subnetSize || DEFAULT_SUBNET_SIZE,
    vxlanUdpPort: cluster.vxlanUdpPort || DEFAULT_VXLAN_PORT,
  });
}

function redactedRoot(root: RootCA): RootCA {
  const { rootRotation } = root;
  return {
    ...root,
    caKey: EMPTY_BYTES,
    rootRotation: rootRotation && { ...rootRotation, caKey: EMPTY_BYTES },
  };
}
