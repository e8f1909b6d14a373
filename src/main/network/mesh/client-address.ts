/** What a node reports about clients' addresses, for the plan of a deploy (MNG31). */
import { clientAddressProblem } from '../../../shared/host/peers/client-address.ts';
import {
  CLIENT_ADDRESS_ERROR_PLUGIN,
  CLIENT_ADDRESS_PLUGIN,
  NO_VISITORS,
} from '../../../shared/model/networks/client-address.ts';
import { isLoopback, VIRTUAL_IP_PLUGIN } from '../../../shared/model/nodes/engines.ts';
import { type Plugin, RUNTIME_PLUGIN } from '../../../shared/model/nodes/plugins.ts';

function problemOf(plugins: readonly Plugin[]): string {
  const runs = (runtime: string): boolean =>
    plugins.some(({ type, name }) => type === RUNTIME_PLUGIN && name === runtime);
  if (!runs('docker')) return runs('process') ? 'its tasks are not containers' : '';
  // The kernel applies NAT only while some table has a NAT chain, as those of the virtual IPs do.
  if (plugins.some(({ type }) => type === VIRTUAL_IP_PLUGIN)) return clientAddressProblem();
  return 'it needs root, nft and a Docker Engine whose bridges are on its host';
}

/** @param publish the addresses of the node's published ports */
export function clientAddressPlugins(
  plugins: readonly Plugin[],
  publish: readonly string[],
): readonly Plugin[] {
  const problem = problemOf(plugins);
  return [
    { type: CLIENT_ADDRESS_PLUGIN, name: publish.every(isLoopback) ? NO_VISITORS : 'public' },
    ...(problem === '' ? [] : [{ type: CLIENT_ADDRESS_ERROR_PLUGIN, name: problem }]),
  ];
}
