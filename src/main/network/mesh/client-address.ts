/** What a node reports about clients' addresses, for the plan of a deploy (MNG31). */
import { clientAddressProblem } from '../../../shared/host/peers/client-address.ts';
import { NO_VISITORS } from '../../../shared/model/networks/client-address.ts';
import { isLoopback } from '../../../shared/model/nodes/engines.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import type { Plugin } from '../../../shared/model/nodes/plugins.ts';

function problemOf(plugins: readonly Plugin[]): string {
  const runs = (runtime: string): boolean =>
    plugins.some(({ type, name }) => type === FACTS.runtime && name === runtime);
  if (!runs('docker')) return runs('process') ? 'its tasks are not containers' : '';
  // The kernel applies NAT only while some table has a NAT chain, as those of the virtual IPs do.
  if (plugins.some(({ type }) => type === FACTS.virtualIp)) return clientAddressProblem();
  return 'it needs root, nft and a Docker Engine whose bridges are on its host';
}

/** @param publish the addresses of the node's published ports */
export function clientAddressPlugins(
  plugins: readonly Plugin[],
  publish: readonly string[],
): readonly Plugin[] {
  const problem = problemOf(plugins);
  return [
    { type: FACTS.clientAddress, name: publish.every(isLoopback) ? NO_VISITORS : 'public' },
    ...(problem === '' ? [] : [{ type: FACTS.clientAddressError, name: problem }]),
  ];
}
