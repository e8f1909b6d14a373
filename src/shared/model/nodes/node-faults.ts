/** Faults that a running node reports in the plugin list of its description. A plugin's name is the message. */
import type { NodeDescription } from '../../wire/gen/types.ts';

export const MANAGER_STOPPED_PLUGIN = 'ManagerStopped';
export const ADDRESS_LOST_PLUGIN = 'AddressLost';
export const TRAFFIC_PLUGIN = 'TrafficFault';
/** Some of the node's containers cannot use its DNS server. */
export const RESOLVER_PLUGIN = 'ResolverFault';
/** The host's firewall drops traffic within a network. The name lists where that can happen, separated by commas. */
export const FORWARD_PLUGIN = 'ForwardBlocked';

export const faultOf = (
  description: NodeDescription | undefined,
  plugin: string,
): string | undefined => description?.engine?.plugins.find(({ type }) => type === plugin)?.name;
