/** What SwarmKit's spec of a cluster has no field for stands in its labels, which stock clients keep. */
import type { ClusterSpec } from '../wire/gen/specs.ts';
import { LABELS } from './labels/table.ts';

/** Asks the leader for new network keys; it goes in the write that brings them. */
export const ROTATE_NETWORK_KEYS = LABELS.rotateNetworkKeys.key;

/** `auto`, `always` or `never`: which new networks are encrypted. */
export const ENCRYPT_NETWORKS_LABEL = LABELS.encryptNetworks.key;

/** `any`, or `nodes` and further subnets: the senders that tunnel and mesh ports accept. */
export const MESH_ALLOW_LABEL = LABELS.meshAllow.key;

/** Without it where `value` is undefined. */
export function withLabel(spec: ClusterSpec, name: string, value: string | undefined): ClusterSpec {
  const { [name]: _, ...others } = spec.annotations.labels;
  const labels = value === undefined ? others : { ...others, [name]: value };
  return { ...spec, annotations: { ...spec.annotations, labels } };
}
