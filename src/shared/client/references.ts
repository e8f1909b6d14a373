/** Finds what a spec names: its networks, secrets and configs get the ids that the cluster gave them. */
import type { ServiceSpec } from '../wire/gen/specs.ts';
import type { Control } from './cluster.ts';
import { findConfig, findNetwork, findSecret } from './lookup.ts';
import { containerOf, withContainer, withTask } from '../spec/edit.ts';

/** The spec with its networks named again, as flags name them. */
export async function withNetworkNames(control: Control, spec: ServiceSpec): Promise<ServiceSpec> {
  if (spec.task.networks.length === 0) return spec;
  const { networks } = await control.ListNetworks({});
  const names = new Map(networks.map((network) => [network.id, network.spec.annotations.name]));
  return withTask(spec, {
    networks: spec.task.networks.map((network) => ({
      ...network,
      target: names.get(network.target) ?? network.target,
    })),
  });
}

/** @throws ClientError for a name that means nothing, or more than one thing */
export async function withReferences(control: Control, spec: ServiceSpec): Promise<ServiceSpec> {
  const container = containerOf(spec);
  const networks = await Promise.all(
    spec.task.networks.map(async (network) => ({
      ...network,
      target: (await findNetwork(control, network.target)).id,
    })),
  );
  const secrets = await Promise.all(
    container.secrets.map(async (item) => {
      if (item.secretId !== '') return item;
      const { id, spec: found } = await findSecret(control, item.secretName);
      return { ...item, secretId: id, secretName: found.annotations.name };
    }),
  );
  const configs = await Promise.all(
    container.configs.map(async (item) => {
      if (item.configId !== '') return item;
      const { id, spec: found } = await findConfig(control, item.configName);
      return { ...item, configId: id, configName: found.annotations.name };
    }),
  );
  const withNetworks = withTask(spec, { networks });
  return secrets.length + configs.length === 0
    ? withNetworks
    : withCredentialConfig(withContainer(withNetworks, { secrets, configs }));
}

/** A credential spec that is a config has its id, as the reference to it has. */
function withCredentialConfig(spec: ServiceSpec): ServiceSpec {
  const { configs, privileges } = containerOf(spec);
  const credentialSpec = privileges?.credentialSpec;
  if (privileges === undefined || credentialSpec?.source?.case !== 'config') return spec;
  const value = configs.find(({ target }) => target?.case === 'runtime')?.configId ?? '';
  const source = { case: 'config', value } as const;
  return withContainer(spec, {
    privileges: { ...privileges, credentialSpec: { ...credentialSpec, source } },
  });
}
