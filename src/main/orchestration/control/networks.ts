/** Networks: create, get, list, remove (CTL30 to CTL34). A network never changes. */
import { networkProblems } from '../../../shared/model/checks/network-checks.ts';
import {
  needsIngress,
  networkConflictProblems,
} from '../../../shared/model/checks/conflict-checks.ts';
import { isIngressNetwork, isPredefinedNetwork } from '../../../shared/model/networks/networks.ts';
import {
  type CreateNetworkRequest,
  type GetNetworkRequest,
  type ListNetworksRequest,
  type RemoveNetworkRequest,
  RemoveNetworkResponse,
} from '../../../shared/wire/gen/control.ts';
import { Network } from '../../../shared/wire/gen/objects.ts';
import type { NetworkSpec } from '../../../shared/wire/gen/specs.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { Handlers } from '../../cluster/rpc/service.ts';
import type { View } from '../../cluster/store/view.ts';
import type { ControlContext } from './context.ts';
import { ANNOTATIONS, listMatching } from './filters.ts';
import {
  failedPrecondition,
  found,
  refuseProblems,
  required,
} from '../../../shared/rpc/refusals.ts';
import {
  encryptsNewNetworks,
  isPlainByOmission,
  withDefaultEncryption,
} from '../../../shared/model/networks/network-encryption.ts';

type NetworkHandlers = Pick<
  Handlers<'Control'>,
  'CreateNetwork' | 'GetNetwork' | 'ListNetworks' | 'RemoveNetwork'
>;

export function networkHandlers(context: ControlContext): NetworkHandlers {
  return {
    CreateNetwork: async (request) => ({ network: await create(context, request) }),
    GetNetwork: (request) => ({ network: get(context, request) }),
    ListNetworks: (request) => ({ networks: list(context, request) }),
    RemoveNetwork: async (request) => remove(context, request),
  };
}

export function needsDefaultEncryption(view: View, spec: NetworkSpec): boolean {
  const [cluster] = view.clusters.all();
  return isPlainByOmission(spec) && encryptsNewNetworks(cluster?.spec, view.nodes.all());
}

function create(context: ControlContext, request: CreateNetworkRequest): Promise<Network> {
  const spec = required(request.spec, 'the network spec');
  refuseProblems(networkProblems(spec));
  const id = context.env.newId();
  return context.store.update((tx) => {
    refuseProblems(networkConflictProblems(spec, tx.networks.all()));
    const stored = needsDefaultEncryption(tx, spec) ? withDefaultEncryption(spec) : spec;
    tx.networks.create(Network.create({ id, spec: stored }));
    return found(tx.networks.get(id), 'network', id);
  });
}

function get({ store }: ControlContext, request: GetNetworkRequest): Network {
  const id = required(request.networkId, 'the network ID');
  return found(
    store.view((view) => view.networks.get(id)),
    'network',
    id,
  );
}

function list({ store }: ControlContext, { filters }: ListNetworksRequest): readonly Network[] {
  return store.view((view) => listMatching(view.networks, filters, ANNOTATIONS));
}

async function remove(
  { store }: ControlContext,
  request: RemoveNetworkRequest,
): Promise<RemoveNetworkResponse> {
  const id = required(request.networkId, 'the network ID');
  await store.update((tx) => {
    const network = found(tx.networks.get(id), 'network', id);
    if (isIngressNetwork(network.spec)) refuseIngressRemoval(tx);
    else refuseRemoval(tx, network);
    tx.networks.remove(id);
  });
  return RemoveNetworkResponse.create();
}

function refuseIngressRemoval(view: View): void {
  for (const service of view.services.all()) {
    if (!needsIngress(service.spec)) continue;
    throw failedPrecondition(
      `ingress network cannot be removed because service ${service.id} depends on it`,
    );
  }
}

function refuseRemoval(view: View, { id, spec }: Network): void {
  if (isPredefinedNetwork(spec)) {
    throw failedPrecondition(
      `network ${spec.annotations.name} (${id}) is a swarm predefined network and cannot be removed`,
    );
  }
  const [service] = view.services.find('network', id);
  if (service !== undefined) {
    throw failedPrecondition(`network ${id} is in use by service ${service.id}`);
  }
  const task = view.tasks
    .byReference('network', id)
    .find((row) => row.desiredState <= TaskState.RUNNING && row.state <= TaskState.RUNNING);
  if (task !== undefined) {
    throw failedPrecondition(`network ${id} is in use by task ${task.id}`);
  }
}
