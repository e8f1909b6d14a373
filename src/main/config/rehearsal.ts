/**
 * A manager to try changes on: they change a copy of what the cluster has, and only questions reach the real
 * one. What an application does to it is what it would do.
 */
import { updatedService } from '../../shared/model/updated-service.ts';
import {
  CreateConfigRequest,
  CreateNetworkRequest,
  CreateSecretRequest,
  CreateServiceRequest,
  ListConfigsRequest,
  ListNetworksRequest,
  ListSecretsRequest,
  ListServicesRequest,
  ListTasksRequest,
  RemoveConfigRequest,
  RemoveNetworkRequest,
  RemoveSecretRequest,
  RemoveServiceRequest,
  UpdateServiceRequest,
} from '../../shared/wire/gen/control.ts';
import { Config, Network, Secret, Service } from '../../shared/wire/gen/objects.ts';
import type { Codec, Init } from '../../shared/wire/runtime.ts';
import type { Control } from '../../shared/client/cluster.ts';
import { Encoded } from '../../shared/rpc/service.ts';

type Named = {
  readonly id: string;
  readonly spec: { readonly annotations: { readonly name: string } };
};
type Filters = { readonly names: readonly string[]; readonly idPrefixes: readonly string[] };

/** Objects of one kind. */
class Copies<T extends Named> {
  readonly #objects: Map<string, T>;

  constructor(objects: readonly T[]) {
    this.#objects = new Map(objects.map((object) => [object.id, object]));
  }

  find({ names = [], idPrefixes = [] }: Partial<Filters> = {}): readonly T[] {
    return [...this.#objects.values()].filter(
      ({ id, spec }) =>
        (names.length === 0 || names.includes(spec.annotations.name)) &&
        (idPrefixes.length === 0 || idPrefixes.some((prefix) => id.startsWith(prefix))),
    );
  }

  get(id: string): T | undefined {
    return this.#objects.get(id);
  }

  add(object: T): T {
    this.#objects.set(object.id, object);
    return object;
  }

  remove(id: string): void {
    this.#objects.delete(id);
  }
}

const messageOf = <T>(codec: Codec<T>, request: Init<NoInfer<T>> | Encoded): T =>
  request instanceof Encoded ? codec.decode(request.bytes) : codec.create(request);

/** No id of the cluster's has a space in it. */
const idFor = (spec: { readonly annotations: { readonly name: string } } | undefined): string =>
  `new ${spec?.annotations.name ?? ''}`;

export async function rehearsalOf(control: Control): Promise<Control> {
  const [{ networks }, { secrets }, { configs }, { services }] = await Promise.all([
    control.ListNetworks({}),
    control.ListSecrets({}),
    control.ListConfigs({}),
    control.ListServices({}),
  ]);
  const serviceCopies = new Copies(services);
  return {
    ...control,
    ...withNetworks(new Copies(networks)),
    ...withSecrets(new Copies(secrets)),
    ...withConfigs(new Copies(configs)),
    ...withServices(serviceCopies),
    // Those of a service that was removed end some time later; here they are gone.
    ListTasks: async (request, options) => {
      const { tasks } = await control.ListTasks(messageOf(ListTasksRequest, request), options);
      return { tasks: tasks.filter(({ serviceId }) => serviceCopies.get(serviceId) !== undefined) };
    },
  };
}

type Part<K extends keyof Control> = Pick<Control, K>;

const withNetworks = (
  copies: Copies<Network>,
): Part<'ListNetworks' | 'CreateNetwork' | 'RemoveNetwork'> => ({
  ListNetworks: async (request) => {
    const { filters } = messageOf(ListNetworksRequest, request);
    return { networks: copies.find(filters) };
  },
  CreateNetwork: async (request) => {
    const { spec } = messageOf(CreateNetworkRequest, request);
    return { network: copies.add(Network.create({ id: idFor(spec), spec })) };
  },
  RemoveNetwork: async (request) => {
    copies.remove(messageOf(RemoveNetworkRequest, request).networkId);
    return {};
  },
});

const withSecrets = (
  copies: Copies<Secret>,
): Part<'ListSecrets' | 'CreateSecret' | 'UpdateSecret' | 'RemoveSecret'> => ({
  // Whether it has that data only the real one knows, and it would change its labels.
  UpdateSecret: () => Promise.resolve({ secret: undefined }),
  ListSecrets: async (request) => {
    const { filters } = messageOf(ListSecretsRequest, request);
    return { secrets: copies.find(filters) };
  },
  CreateSecret: async (request) => {
    const { spec } = messageOf(CreateSecretRequest, request);
    return { secret: copies.add(Secret.create({ id: idFor(spec), spec })) };
  },
  RemoveSecret: async (request) => {
    copies.remove(messageOf(RemoveSecretRequest, request).secretId);
    return {};
  },
});

const withConfigs = (
  copies: Copies<Config>,
): Part<'ListConfigs' | 'CreateConfig' | 'UpdateConfig' | 'RemoveConfig'> => ({
  UpdateConfig: () => Promise.resolve({ config: undefined }),
  ListConfigs: async (request) => {
    const { filters } = messageOf(ListConfigsRequest, request);
    return { configs: copies.find(filters) };
  },
  CreateConfig: async (request) => {
    const { spec } = messageOf(CreateConfigRequest, request);
    return { config: copies.add(Config.create({ id: idFor(spec), spec })) };
  },
  RemoveConfig: async (request) => {
    copies.remove(messageOf(RemoveConfigRequest, request).configId);
    return {};
  },
});

const withServices = (
  copies: Copies<Service>,
): Part<'ListServices' | 'CreateService' | 'UpdateService' | 'RemoveService'> => ({
  ListServices: async (request) => {
    const { filters } = messageOf(ListServicesRequest, request);
    return { services: copies.find(filters) };
  },
  CreateService: async (request) => {
    const { spec } = messageOf(CreateServiceRequest, request);
    return { service: copies.add(Service.create({ id: idFor(spec), spec })), warnings: [] };
  },
  UpdateService: async (request) => {
    const { serviceId, spec } = messageOf(UpdateServiceRequest, request);
    const stored = copies.get(serviceId);
    const service = stored && spec && copies.add(updatedService(stored, spec, stored.meta.version));
    return { service, warnings: [] };
  },
  RemoveService: async (request) => {
    copies.remove(messageOf(RemoveServiceRequest, request).serviceId);
    return {};
  },
});
