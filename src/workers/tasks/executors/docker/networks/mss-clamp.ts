/**
 * Limits TCP segments on a network whose MTU is too large for this host, as when the host joined after the network
 * was created. TCP then depends neither on fragments nor on path MTU discovery, to other hosts or to the internet.
 */
import { runNft } from '../../../../../shared/host/nft.ts';
import type { Network } from '../../../../../shared/wire/gen/objects.ts';
import { parseSubnet, formatSubnet } from '../../../../../shared/model/addresses.ts';
import { deletion, tableName } from '../../../../../shared/host/nftables.ts';

/** IP and TCP headers, by address family. */
const HEADER_BYTES = { 4: 40, 6: 60 } as const;

/** @param mtu the largest packet of a container that fits this host */
export async function clampMss({ id, ipam }: Network, mtu: number): Promise<void> {
  const table = tableName('bridge', 'mss', id);
  const rules = (ipam?.configs ?? [])
    .flatMap(({ subnet }) => parseSubnet(subnet) ?? [])
    .flatMap((subnet) =>
      ['saddr', 'daddr'].map(
        (end) =>
          `${subnet.family === 4 ? 'ip' : 'ip6'} ${end} ${formatSubnet(subnet)} tcp flags & syn == syn ` +
          `tcp option maxseg size set ${mtu - HEADER_BYTES[subnet.family]};`,
      ),
    );
  const chains = ['prerouting', 'output'].map(
    (hook) => `chain ${hook} { type filter hook ${hook} priority 0; ${rules.join(' ')} }`,
  );
  await runNft(['-f', '-'], `${deletion(table)}table ${table} {\n${chains.join('\n')}\n}\n`);
}

export async function removeMssClamp(networkId: string): Promise<void> {
  // A host on which `nft` cannot list tables has none of ours.
  const tables = await runNft(['list', 'tables', 'bridge']).catch(() => '');
  if (!tables.includes(`_mss_${networkId}\n`)) return;
  await runNft(['-f', '-'], deletion(tableName('bridge', 'mss', networkId)));
}
