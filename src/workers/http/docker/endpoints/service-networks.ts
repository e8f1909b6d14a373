/** Clients name the networks of a service, and the store needs their IDs. */
import { findNetwork } from '../../../../shared/client/lookup.ts';
import { withTask } from '../../../../shared/spec/edit.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { ApiError } from '../errors.ts';
import type { Context, Request } from '../handler.ts';
import { ifFound } from './lookup.ts';
import { engineNetwork } from './networks.ts';

const DRIVER_OPTIONS_SINCE = 30;

async function idOf(target: string, request: Request, context: Context): Promise<string> {
  const network = await ifFound(findNetwork(context.cluster.control, target));
  if (network !== undefined) return network.id;
  if (target === 'none') {
    const message = 'could not find the corresponding predefined swarm network';
    throw new ApiError(404, `${message}: network none not found`);
  }
  const local = await engineNetwork(target, request, context);
  if (local === undefined) throw new ApiError(500, `network ${target} not found`);
  throw new ApiError(
    403,
    `The network ${String(local['Name'])} cannot be used with services. Only networks scoped to the swarm can be used, such as those created with the overlay driver.`,
  );
}

/**
 * Old clients send the networks beside the task template. They move into it, where a change is rolled out, unless
 * the stored service has them in the old place: moving them would replace its tasks.
 */
export async function withNetworkIds(
  spec: ServiceSpec,
  request: Request,
  context: Context,
  stored?: ServiceSpec,
): Promise<ServiceSpec> {
  const isOldPlace = spec.task.networks.length === 0;
  const before = [...(stored?.task.networks ?? []), ...(stored?.networks ?? [])];
  const networks = [];
  for (const network of isOldPlace ? spec.networks : spec.task.networks) {
    const target = await idOf(network.target, request, context);
    // The translation could not match a network that was sent by name with its stored settings.
    const known = before.find((each) => each.target === target) ?? network;
    const keepsOptions =
      request.version < DRIVER_OPTIONS_SINCE &&
      Object.keys(network.driverAttachmentOpts).length === 0;
    const { driverAttachmentOpts } = keepsOptions ? known : network;
    networks.push({ ...network, target, addresses: known.addresses, driverAttachmentOpts });
  }
  const wasOldPlace = stored?.task.networks.length === 0 && stored.networks.length > 0;
  if (isOldPlace && wasOldPlace) return { ...spec, networks };
  return { ...withTask(spec, { networks }), networks: [] };
}
