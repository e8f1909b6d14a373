/** Finds what a spec names: its networks, secrets and configs get the ids that the cluster gave them. */
import assert from 'node:assert/strict';
import { shellQuote } from '../kit/shell-quote.ts';
import { type ReferenceKind, specReferences } from '../model/services/spec-references.ts';
import type { Network } from '../wire/gen/objects.ts';
import type { ServiceSpec } from '../wire/gen/specs.ts';
import type { Control } from './cluster.ts';
import { ClientError, hasClientCode } from './errors.ts';
import { findConfig, findNetwork, findSecret } from './lookup.ts';
import { containerOf, withContainer, withTask } from '../spec/edit.ts';
import { withRouteNames } from '../model/routes/route-access.ts';

type Found = { readonly id: string; readonly name: string };

/** The spec with the target of each network replaced. */
export const withNetworkTargets = (
  spec: ServiceSpec,
  replace: (target: string) => string,
): ServiceSpec =>
  withTask(spec, {
    networks: spec.task.networks.map((each) => ({ ...each, target: replace(each.target) })),
  });

/** The spec with its networks named again, as flags name them. */
export async function withNetworkNames(control: Control, spec: ServiceSpec): Promise<ServiceSpec> {
  if (spec.task.networks.length === 0) return spec;
  const { networks } = await control.ListNetworks({});
  const names = new Map(networks.map((network) => [network.id, network.spec.annotations.name]));
  return withNetworkTargets(spec, (id) => names.get(id) ?? id);
}

/** Calls `find` for each network, and for each secret and config that has no ID yet. */
export function withResolved(
  spec: ServiceSpec,
  find: (kind: ReferenceKind, reference: string) => Found,
): ServiceSpec {
  const routed = withRouteNames(spec, (name) => find('secret', name).name);
  const withNetworks = withNetworkTargets(routed, (target) => find('network', target).id);
  const container = containerOf(spec);
  if (container.secrets.length + container.configs.length === 0) return withNetworks;
  const secrets = container.secrets.map((item) => {
    if (item.secretId !== '') return item;
    const { id, name } = find('secret', item.secretName);
    return { ...item, secretId: id, secretName: name };
  });
  const configs = container.configs.map((item) => {
    if (item.configId !== '') return item;
    const { id, name } = find('config', item.configName);
    return { ...item, configId: id, configName: name };
  });
  return withCredentialConfig(withContainer(withNetworks, { secrets, configs }));
}

/** Follows "not found". A client cannot see the nodes' own networks, but its user does in `docker network ls`. */
export const missingNetworkAdvice = (name: string): string =>
  " in the cluster; a service cannot join a network that only Docker has, such as a shared proxy's. " +
  'Replace that proxy with routes, or let it forward to a port that the service publishes on a private address. ' +
  `To share a network between stacks, run: skein network create ${shellQuote(name)}`;

async function findJoinedNetwork(control: Control, name: string): Promise<Network> {
  try {
    return await findNetwork(control, name);
  } catch (error) {
    if (!hasClientCode(error, 'not-found')) throw error;
    throw new ClientError('not-found', error.message + missingNetworkAdvice(name));
  }
}

const FINDERS = { network: findJoinedNetwork, secret: findSecret, config: findConfig } as const;

/** @throws ClientError for a name that means nothing, or more than one thing */
export async function withReferences(control: Control, spec: ServiceSpec): Promise<ServiceSpec> {
  const found = new Map<string, Found>();
  for (const { kind, id, name } of specReferences({ ...spec, networks: [] })) {
    if (kind !== 'network' && id !== '') continue;
    const object = await FINDERS[kind](control, name);
    found.set(`${kind} ${name}`, { id: object.id, name: object.spec.annotations.name });
  }
  return withResolved(spec, (kind, name) => found.get(`${kind} ${name}`) ?? assert.fail());
}

/** The spec with the ID of each network, secret and config replaced. */
export function withIds(spec: ServiceSpec, replace: (id: string) => string): ServiceSpec {
  const withNetworks = withNetworkTargets(spec, replace);
  const container = containerOf(spec);
  if (container.secrets.length + container.configs.length === 0) return withNetworks;
  const secrets = container.secrets.map((item) => ({ ...item, secretId: replace(item.secretId) }));
  const configs = container.configs.map((item) => ({ ...item, configId: replace(item.configId) }));
  return withCredentialConfig(withContainer(withNetworks, { secrets, configs }));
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
