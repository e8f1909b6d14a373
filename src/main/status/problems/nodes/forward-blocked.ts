/** A host's firewall drops the traffic between the containers of a network (DOC170). */
import type { Finding } from '../source.ts';

/** Docker's own chains still keep the networks apart. */
const NFT_RULE = 'iifname "br-*" oifname "br-*" accept';
/** This precedes Docker's rules, so it must match only packets that stay on their bridge. */
const IPTABLES_RULE = '-i br-+ -m physdev --physdev-is-bridged -j ACCEPT';

/** A drop in any chain is final, so each gets a rule. A node's own text reaches the command only if it is a plain name. */
export function forwardFinding(reported: string): Finding {
  const chains = reported.split(',').filter((chain) => /^\w+ [\w.-]+ [\w.-]+$/.test(chain));
  const commands = [
    ...chains.map((chain) => `nft 'insert rule ${chain} ${NFT_RULE}'`),
    ...['FORWARD', 'DOCKER-USER'].map((chain) => `iptables -I ${chain} ${IPTABLES_RULE}`),
  ];
  const places = [...chains.map((chain) => `the chain "${chain}"`), 'iptables'].join(' or ');
  return {
    code: 'forward-blocked',
    reason:
      `its firewall does not forward packets between the containers of a network, so services cannot reach each other; the cause is in ${places}; ` +
      "accept the traffic of the bridges named br-*, and add the rule to the firewall's configuration",
    command: `ssh root@HOST "${commands.join('; ').replaceAll('"', '\\"')}"`,
  };
}
