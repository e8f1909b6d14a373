/** Finds cluster networks whose addresses this host no longer routes to their bridge (rule DOC101). */
import { networkInterfaces } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import type Docker from 'dockerode';
import { call } from '../../../../../shared/host/docker/calls.ts';
import { NETWORK_LABEL } from '../../../../../shared/host/docker/network-settings.ts';
import { bridgeInterface } from '../../../../../shared/host/docker/reach.ts';
import { overlaps } from '../../../../../shared/model/addresses.ts';
import {
  ENGINE_BRIDGE,
  hostAddresses,
  type HostNetwork,
  type Misrouted,
} from '../../../../../shared/model/networks/host-networks.ts';
import { type Hop, kernelRouting, sharedAddress } from './routing.ts';

/** Well below the time after which a missing description counts as an outage of the engine. */
const WAIT_MS = 2000;
const REPORTED_MAX = 16;

/** Only bridges with a running container or a tunnel are listed. */
const activeBridges = (): readonly HostNetwork[] =>
  hostAddresses(networkInterfaces()).filter(
    ({ device, subnet }) => subnet.family === 4 && ENGINE_BRIDGE.test(device),
  );

const causeOf = (address: string, hop: Hop | undefined): string =>
  hop === undefined
    ? `has no usable route to ${address}`
    : `routes ${address} to ${hop.device} (table ${hop.table})`;

/** The cause for each bridge's interface. */
async function misroutedBridges(): Promise<ReadonlyMap<string, string>> {
  const bridges = activeBridges();
  if (bridges.length === 0) return new Map();
  const routes = await kernelRouting.routes();
  const probes = bridges.flatMap((bridge) =>
    [...routes, bridge]
      .filter(({ subnet }) => overlaps(subnet, bridge.subnet))
      .map(({ subnet }) => ({
        device: bridge.device,
        address: sharedAddress(subnet, bridge.subnet),
      })),
  );
  const hops = await kernelRouting.hops([...new Set(probes.map(({ address }) => address))]);
  const remaining = new Set(activeBridges().map(({ device }) => device));
  return new Map(
    probes.flatMap(({ device, address }) => {
      const hop = hops.get(address);
      const isRight = hop?.device === device || hop?.device === 'lo';
      return isRight || !remaining.has(device) ? [] : [[device, causeOf(address, hop)] as const];
    }),
  );
}

async function misroutedNetworks(docker: Docker): Promise<readonly Misrouted[]> {
  const causes = await misroutedBridges();
  if (causes.size === 0) return [];
  const ours = await call(() => docker.listNetworks({ filters: { label: [NETWORK_LABEL] } }));
  return ours
    .flatMap((bridge) => {
      const cause = causes.get(bridgeInterface(bridge));
      return cause === undefined ? [] : { networkId: bridge.Labels?.[NETWORK_LABEL] ?? '', cause };
    })
    .toSorted((a, b) => a.networkId.localeCompare(b.networkId))
    .slice(0, REPORTED_MAX);
}

/** Returns a check that resolves with its previous result if it is slow or fails. */
export function bridgeRouteCheck(
  docker: Docker,
  onError: (error: unknown) => void,
): () => Promise<readonly Misrouted[]> {
  let last: readonly Misrouted[] = [];
  let checking: Promise<unknown> | undefined;
  return async () => {
    checking ??= misroutedNetworks(docker)
      .then((found) => (last = found), onError)
      .finally(() => (checking = undefined));
    await Promise.race([checking, sleep(WAIT_MS, undefined, { ref: false })]);
    return last;
  };
}
