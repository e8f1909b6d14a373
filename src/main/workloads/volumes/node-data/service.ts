/** The `Mounts` service: data in bind mounts and anonymous volumes. */
import type { Env } from '../../../../shared/kit/env.ts';
import { implement, type Implementation } from '../../../cluster/rpc/service.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import type { NodeVolumes } from '../node-volumes.ts';
import { adoptDirectory } from './adopt.ts';
import { listServiceData } from './listing.ts';
import { believeMounts } from './reports.ts';
import { guardedDirectories } from './stored.ts';

export const mountsService = (store: Store, env: Env, nodes: NodeVolumes): Implementation =>
  implement('Mounts', {
    ListServiceData: () => ({
      services: store.view(listServiceData),
      guardedPaths: store.view(guardedDirectories).map(({ path }) => path),
    }),
    AdoptDirectory: async (request) => {
      await nodes.requireAdopter(request.nodeId, `directory ${request.path}`);
      return store.update((tx) => adoptDirectory(tx, request, env.nowMs()));
    },
    Report: async (request, { nodeId }) => {
      await store.update((tx) => believeMounts(tx, nodeId, request, env));
      return {};
    },
  });
