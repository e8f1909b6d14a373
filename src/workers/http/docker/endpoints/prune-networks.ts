/** `POST /networks/prune`: removes the unused networks of the machine's engine, then those of the swarm. */
import type { Cluster } from '../../../../shared/client/cluster.ts';
import {
  isIngressNetwork,
  isPredefinedNetwork,
} from '../../../../shared/model/networks/networks.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import type { Network } from '../../../../shared/wire/gen/objects.ts';
import { isWorker } from '../errors.ts';
import type { Filters } from './filters.ts';
import { type Handler, TO_ENGINE } from '../handler.ts';
import { fieldOf } from '../engine/local-engine.ts';
import { json } from '../responses.ts';

/** `until` selects none: it is not implemented for the swarm's networks, and ignoring it would remove too many. */
function candidatesOf(networks: readonly Network[], filters: Filters): readonly Network[] {
  if (filters.has('until')) return [];
  return networks.filter(({ spec }) => {
    const { labels } = spec.annotations;
    const isExcluded = filters.get('label!').length > 0 && filters.matchesLabels('label!', labels);
    const isBuiltIn = isIngressNetwork(spec) || isPredefinedNetwork(spec);
    return !isBuiltIn && !isExcluded && filters.matchesLabels('label', labels);
  });
}

/** False if the network is in use or already gone. */
async function tryRemove({ control }: Cluster, networkId: string): Promise<boolean> {
  try {
    await control.RemoveNetwork({ networkId });
    return true;
  } catch (error) {
    const code = error instanceof RpcError ? error.code : undefined;
    if (code === Code.FAILED_PRECONDITION || code === Code.NOT_FOUND) return false;
    throw error;
  }
}

export const pruneNetworks: Handler = async (request, { cluster, engine, node }) => {
  if (isWorker(node())) return TO_ENGINE;
  const { query, version, signal } = request;
  const filters = query.filters(['label', 'label!', 'until']);
  const { networks } = await cluster.control.ListNetworks({});
  const path = `/networks/prune?${query.raw}`;
  const local = fieldOf(
    await engine.json(path, { version, signal, method: 'POST' }),
    'NetworksDeleted',
  );
  const names: unknown[] = Array.isArray(local) ? local : [];
  for (const { id, spec } of candidatesOf(networks, filters)) {
    if (await tryRemove(cluster, id)) names.push(spec.annotations.name);
  }
  return json({ NetworksDeleted: names.length === 0 ? null : names });
};
