/** Explains why a standalone container cannot join a cluster network. The engine would say that it does not exist. */
import { WHY_NOT_ATTACHABLE } from '../../../shared/client/attachable.ts';
import { findNetwork } from '../../../shared/client/lookup.ts';
import { isMessage } from '../../../shared/docker-api/field.ts';
import { ApiError } from './errors.ts';
import { type Context, type Handler, type Request, type Route, TO_ENGINE } from './handler.ts';
import { fieldOf } from './engine/local-engine.ts';
import { ifFound } from './endpoints/lookup.ts';
import { engineNetwork } from './endpoints/networks.ts';

const ENGINE_MODE = /^(?:default|bridge|host|none|container:.*)?$/;

/** Undefined for a malformed body, which is the engine's to refuse. */
function bodyOf(request: Request): unknown {
  try {
    return request.json();
  } catch (error) {
    if (error instanceof ApiError) return undefined;
    throw error;
  }
}

/** The engine is asked first, so that its own networks work without a quorum. */
async function refuseClusterNetworks(
  references: readonly unknown[],
  request: Request,
  context: Context,
): Promise<typeof TO_ENGINE> {
  if (context.node().role !== 'manager') return TO_ENGINE;
  const { version, signal } = request;
  for (const reference of new Set(references)) {
    if (typeof reference !== 'string' || ENGINE_MODE.test(reference)) continue;
    if ((await engineNetwork(reference, request, context)) !== undefined) continue;
    const info = await context.engine.json('/info', { version, signal });
    // An engine in swarm mode attaches containers itself.
    if (info === undefined || fieldOf(fieldOf(info, 'Swarm'), 'LocalNodeState') === 'active') break;
    const network = await ifFound(findNetwork(context.cluster.control, reference));
    if (network === undefined) break;
    const { name } = network.spec.annotations;
    throw new ApiError(501, `cannot attach a container to network ${name}: ${WHY_NOT_ATTACHABLE}`);
  }
  return TO_ENGINE;
}

const create: Handler = (request, context) => {
  const body = bodyOf(request);
  const mode = fieldOf(fieldOf(body, 'HostConfig'), 'NetworkMode');
  const endpoints = fieldOf(fieldOf(body, 'NetworkingConfig'), 'EndpointsConfig');
  return refuseClusterNetworks(
    [mode, ...(isMessage(endpoints) ? Object.keys(endpoints) : [])],
    request,
    context,
  );
};

const connect: Handler = (request, context) =>
  bodyOf(request) === undefined
    ? TO_ENGINE
    : refuseClusterNetworks([request.param('id')], request, context);

export const ATTACHMENT_ROUTES: readonly Route[] = [
  { method: 'POST', path: '/containers/create', handle: create, anyNode: true },
  { method: 'POST', path: '/networks/{id}/connect', handle: connect, anyNode: true },
];
