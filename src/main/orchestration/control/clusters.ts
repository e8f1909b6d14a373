/** The cluster object: get, list, update its spec, rotate tokens and keys (CTL50 to CTL57). */
import { hostMs } from '../../../shared/kit/env.ts';
import { clusterProblems } from '../../../shared/model/checks/cluster-checks.ts';
import { UNLOCK_KEY_BYTES } from '../../../shared/model/unlock-key.ts';
import type {
  GetClusterRequest,
  ListClustersRequest,
  UpdateClusterRequest,
} from '../../../shared/wire/gen/control.ts';
import type { Cluster } from '../../../shared/wire/gen/objects.ts';
import type {
  SetUnlockKeyRequest,
  SetUnlockKeyResponse,
} from '../../../shared/wire/gen/operator.ts';
import { EMPTY_BYTES } from '../../../shared/wire/runtime.ts';
import type { Handlers } from '../../cluster/rpc/service.ts';
import { authoritiesAfter, rootAfter, wantedRoot } from './cluster-root.ts';
import { joinTokens, stillRevoked, unlockKeys } from './cluster-keys.ts';
import type { ControlContext } from './context.ts';
import { ANNOTATIONS, listMatching } from './filters.ts';
import { redactedCluster } from './redacted-cluster.ts';
import { found, invalidArgument, refuseProblems, required } from '../../../shared/rpc/refusals.ts';

type ClusterHandlers = Pick<Handlers<'Control'>, 'GetCluster' | 'ListClusters' | 'UpdateCluster'>;

export function clusterHandlers(context: ControlContext): ClusterHandlers {
  return {
    GetCluster: (request) => ({ cluster: redactedCluster(get(context, request)) }),
    ListClusters: (request) => ({ clusters: list(context, request).map(redactedCluster) }),
    UpdateCluster: async (request) => ({
      cluster: redactedCluster(await update(context, request)),
    }),
  };
}

function get({ store }: ControlContext, request: GetClusterRequest): Cluster {
  const id = required(request.clusterId, 'the cluster ID');
  return found(
    store.view((view) => view.clusters.get(id)),
    'cluster',
    id,
  );
}

function list({ store }: ControlContext, { filters }: ListClustersRequest): readonly Cluster[] {
  return store.view((view) => listMatching(view.clusters, filters, ANNOTATIONS));
}

async function update(context: ControlContext, request: UpdateClusterRequest): Promise<Cluster> {
  const id = required(request.clusterId, 'the cluster ID');
  const version = required(request.clusterVersion, 'the cluster version');
  const spec = required(request.spec, 'the cluster spec');
  refuseProblems(clusterProblems(spec));
  const { keys, env, store, authorities } = context;
  const { caConfig } = spec;
  const seen = get(context, request);
  // Prepared first, because a transaction cannot wait. The version check detects a race.
  const isNewest = seen.meta.version.index === version.index;
  const around = { nowMs: () => hostMs(env), authorities };
  const next = isNewest ? await wantedRoot(seen, caConfig, around) : undefined;
  return store.update((tx) => {
    const stored = found(tx.clusters.get(id), 'cluster', id);
    const rootCa = rootAfter(stored, caConfig, next);
    tx.clusters.update({
      ...stored,
      meta: { ...stored.meta, version },
      // The key is stored with the root. Clearing it keeps a resubmitted spec from rotating.
      spec: {
        ...spec,
        caConfig: {
          ...caConfig,
          externalCas: authoritiesAfter(stored, caConfig, next),
          signingCaCert: EMPTY_BYTES,
          signingCaKey: EMPTY_BYTES,
        },
      },
      rootCa: { ...rootCa, joinTokens: joinTokens(keys, stored, request.rotation) },
      unlockKeys: unlockKeys(keys, stored, {
        isLocked: spec.encryptionConfig.autoLockManagers,
        rotate: request.rotation.managerUnlockKey,
      }),
      blacklistedCertificates: stillRevoked(stored, hostMs(env)),
    });
    return found(tx.clusters.get(id), 'cluster', id);
  });
}

export async function setUnlockKey(
  { store }: ControlContext,
  { unlockKey }: SetUnlockKeyRequest,
): Promise<SetUnlockKeyResponse> {
  if (unlockKey.length !== UNLOCK_KEY_BYTES)
    throw invalidArgument(`cannot set the unlock key: it must have ${UNLOCK_KEY_BYTES} bytes`);
  const keys = { newUnlockKey: () => Uint8Array.from(unlockKey) };
  return await store.update((tx) => {
    const stored = found([...tx.clusters.all()].at(0), 'cluster', 'default');
    tx.clusters.update({
      ...stored,
      spec: { ...stored.spec, encryptionConfig: { autoLockManagers: true } },
      unlockKeys: unlockKeys(keys, stored, { isLocked: true, rotate: true }),
    });
    return {};
  });
}
