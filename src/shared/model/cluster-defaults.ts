/** The settings of a new cluster. */
import { ClusterSpec } from '../wire/gen/specs.ts';
import { ENCRYPT_NETWORKS_LABEL, MESH_ALLOW_LABEL } from './cluster-labels.ts';
import { durationOf } from './time.ts';

export const CLUSTER_DEFAULTS = {
  name: 'default',
  taskHistory: 5,
  heartbeatMs: 5000,
  nodeCertExpiryMs: 2160 * 3600 * 1000,
  snapshotInterval: 10_000,
  entriesForSlowFollowers: 500,
  heartbeatTick: 1,
  electionTick: 10,
} as const;

export function newClusterSpec(): ClusterSpec {
  const d = CLUSTER_DEFAULTS;
  return ClusterSpec.create({
    annotations: {
      name: d.name,
      labels: { [ENCRYPT_NETWORKS_LABEL]: 'auto', [MESH_ALLOW_LABEL]: 'nodes' },
    },
    orchestration: { taskHistoryRetentionLimit: d.taskHistory },
    raft: {
      snapshotInterval: d.snapshotInterval,
      logEntriesForSlowFollowers: d.entriesForSlowFollowers,
      heartbeatTick: d.heartbeatTick,
      electionTick: d.electionTick,
    },
    dispatcher: { heartbeatPeriod: durationOf(d.heartbeatMs) },
    caConfig: { nodeCertExpiry: durationOf(d.nodeCertExpiryMs) },
  });
}
