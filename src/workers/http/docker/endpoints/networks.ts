/** `/networks`: the swarm's networks together with those of the machine's engine, which handles its own. */
import { findNetwork } from '../../../../shared/client/lookup.ts';
import { isMessage, type Message } from '../../../../shared/docker-api/field.ts';
import { networkNameOf, networkSpecOf } from '../../../../shared/docker-api/from-docker.ts';
import { allocatedSpec, networkJson } from '../../../../shared/docker-api/to-docker.ts';
import { isPredefinedNetwork, networkDriver } from '../../../../shared/model/networks/networks.ts';
import type { Network } from '../../../../shared/wire/gen/objects.ts';
import { ApiError, isWorker, requireManager } from '../errors.ts';
import type { Filters } from './filters.ts';
import { type Context, type Handler, type Request, type Route, TO_ENGINE } from '../handler.ts';
import { ifFound } from './lookup.ts';
import { translated } from './objects.ts';
import { pruneNetworks } from './prune-networks.ts';
import { empty, json } from '../responses.ts';

const FILTERS = ['dangling', 'driver', 'id', 'label', 'name', 'scope', 'type'];

/** Docker takes regular expressions. Only their anchors are supported here, so no filter can be slow. */
function matchesPattern(pattern: string, text: string): boolean {
  const part = pattern.replaceAll(/^\^|\$$|\\(?=[.-])/g, '');
  if (!pattern.startsWith('^'))
    return pattern.endsWith('$') ? text.endsWith(part) : text.includes(part);
  return pattern.endsWith('$') ? text === part : text.startsWith(part);
}

function refuseWrongValues(filters: Filters): void {
  const type = filters.get('type').find((word) => word !== 'builtin' && word !== 'custom');
  if (type !== undefined) throw new ApiError(500, `invalid filter: 'type'='${type}'`);
  const [dangling = 'true', ...more] = filters.get('dangling');
  if (more.length > 0) throw new ApiError(400, 'got more than one value for filter key "dangling"');
  if (!['0', '1', 'false', 'true'].includes(dangling)) {
    throw new ApiError(
      400,
      `invalid value for filter 'dangling', must be "true" (or "1"), or "false" (or "0")`,
    );
  }
}

function passes(network: Network, filters: Filters): boolean {
  const { name, labels } = network.spec.annotations;
  const some = (key: string, test: (value: string) => boolean): boolean =>
    filters.get(key).length === 0 || filters.get(key).some(test);
  return (
    some('driver', (driver) => driver === networkDriver(allocatedSpec(network))) &&
    some('name', (pattern) => matchesPattern(pattern, name)) &&
    some('id', (pattern) => matchesPattern(pattern, network.id)) &&
    some('scope', (scope) => scope === 'swarm') &&
    some('type', (type) => type === 'custom') &&
    // Docker counts containers, and a swarm's network lists none.
    some('dangling', (value) => value === 'true' || value === '1') &&
    filters.matchesLabels('label', labels)
  );
}

/** Traefik asks for the swarm's networks alone, and must not depend on the engine for them. */
const isSwarmOnly = (filters: Filters): boolean => filters.get('scope').join() === 'swarm';

const cached = ({ query }: Request): boolean => isSwarmOnly(query.filters());

const list: Handler = async ({ query, version, signal }, context) => {
  if (isWorker(context.node())) return TO_ENGINE;
  const filters = query.filters(FILTERS);
  refuseWrongValues(filters);
  const [{ networks }, local] = await Promise.all([
    context.cluster.control.ListNetworks({}),
    isSwarmOnly(filters) ? [] : context.engine.json(`/networks?${query.raw}`, { version, signal }),
  ]);
  const ids = new Set<unknown>(networks.map(({ id }) => id));
  const own = networks.filter((each) => !isPredefinedNetwork(each.spec) && passes(each, filters));
  const others = Array.isArray(local) ? local.filter(isMessage) : [];
  return json([...own.map(networkJson), ...others.filter(({ Id }) => !ids.has(Id))]);
};

/** The engine's network of that name or ID, if an engine is running and has one. */
export async function engineNetwork(
  reference: string,
  { version, signal }: Request,
  { engine }: Context,
  query = '',
): Promise<Message | undefined> {
  // Anything else names no network, and could make the path mean something else.
  if (!/^[^/.][^/]*$/.test(reference)) return undefined;
  try {
    const path = `/networks/${encodeURIComponent(reference)}${query}`;
    const network = await engine.json(path, { version, signal });
    return isMessage(network) ? network : undefined;
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return undefined;
    throw error;
  }
}

/**
 * The swarm's network that a request means, or undefined if it is the engine's to answer. `host` and `bridge`
 * mean the engine's unless the scope is `swarm`.
 */
async function swarmNetwork(request: Request, context: Context): Promise<Network | undefined> {
  const [reference, scope] = [request.param('id'), request.query.get('scope')];
  if ((scope !== '' && scope !== 'swarm') || isWorker(context.node())) return undefined;
  const network = await ifFound(findNetwork(context.cluster.control, reference));
  if (network === undefined || scope === 'swarm' || network.id === reference) return network;
  const isByName = network.spec.annotations.name === reference;
  if (isByName && isPredefinedNetwork(network.spec)) return undefined;
  const local = await engineNetwork(reference, request, context);
  if (local?.['Name'] !== reference || local['Id'] === network.id) return network;
  if (!isByName) return undefined;
  throw new ApiError(400, `network ${reference} is ambiguous (2 matches found based on name)`);
}

const inspect: Handler = async (request, context) => {
  const network = await swarmNetwork(request, context);
  if (network === undefined) return TO_ENGINE;
  // An engine that is a node of the swarm adds the network's containers and peers.
  const verbose = request.query.flag('verbose') ? '?verbose=true' : '';
  return json((await engineNetwork(network.id, request, context, verbose)) ?? networkJson(network));
};

const create: Handler = async (request, context) => {
  const { control } = context.cluster;
  const spec = translated(request, (body) => networkSpecOf(body, request.version));
  const name = translated(request, networkNameOf);
  if (spec !== undefined) requireManager(context.node());
  const taken = new ApiError(409, `network with name ${name} already exists`);
  if (name !== '' && !isWorker(context.node())) {
    const { networks } = await control.ListNetworks({ filters: { names: [name] } });
    if (networks.length > 0) throw taken;
  }
  if (spec === undefined) return TO_ENGINE;
  const local = await engineNetwork(name, request, context);
  if (local?.['Name'] === name) throw taken;
  const { network } = await control.CreateNetwork({ spec });
  return json({ Id: network?.id, Warning: '' }, 201);
};

const remove: Handler = async (request, context) => {
  const network = await swarmNetwork(request, context);
  if (network !== undefined) {
    await context.cluster.control.RemoveNetwork({ networkId: network.id });
    return empty(204);
  }
  const reference = request.param('id');
  if ((await engineNetwork(reference, request, context)) !== undefined) return TO_ENGINE;
  throw new ApiError(404, `network ${reference} not found`);
};

export const NETWORK_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/networks', handle: list, readOnly: true, anyNode: true, cached },
  { method: 'GET', path: '/networks/', handle: list, readOnly: true, anyNode: true, cached },
  { method: 'GET', path: '/networks/{id}', handle: inspect, readOnly: true, anyNode: true },
  { method: 'POST', path: '/networks/create', handle: create, anyNode: true },
  { method: 'POST', path: '/networks/prune', handle: pruneNetworks, anyNode: true },
  { method: 'DELETE', path: '/networks/{id}', handle: remove, anyNode: true },
];
