/** The commands that allow or deny ports in a host's firewall. */
import { protocolWord } from '../../../../shared/model/networks/port-options.ts';
import type { BlockedPort } from '../../../../shared/wire/gen/routes.ts';

/** One rule of iptables or ufw holds no more. The next ones are named when these have a rule. */
const RANGES_MAX = 7;

type Group = { readonly protocol: string; readonly ranges: readonly string[] };

function groupsOf(blocked: readonly BlockedPort[]): Group[] {
  const byProtocol = Map.groupBy(blocked, ({ protocol }) => protocolWord(protocol));
  return Array.from(byProtocol, ([protocol, own]) => {
    const ports = new Set(own.map(({ port }) => port).toSorted((a, b) => a - b));
    const firsts = [...ports].filter((port) => !ports.has(port - 1)).slice(0, RANGES_MAX);
    const lasts = [...ports].filter((port) => !ports.has(port + 1));
    const ranges = firsts.map((port, at) =>
      port === lasts[at] ? `${port}` : `${port}-${lasts[at]}`,
    );
    return { protocol, ranges };
  });
}

export const portsText = (blocked: readonly BlockedPort[]): string =>
  groupsOf(blocked)
    .map(({ protocol, ranges }) => `${ranges.join(',')}/${protocol}`)
    .join(' and ');

/** A node's own text reaches a command only if it is a plain name. */
function commandOf({ firewall, chain }: BlockedPort, group: Group, allows: boolean): string {
  const { protocol, ranges } = group;
  const list = ranges.join(',').replaceAll('-', ':');
  if (firewall === 'ufw') return `ufw ${allows ? 'allow' : 'deny'} ${list}/${protocol}`;
  if (firewall === 'firewalld') {
    const flags = ranges.map((range) =>
      allows
        ? `--add-port=${range}/${protocol}`
        : `--add-rich-rule='rule port port=${range} protocol=${protocol} drop'`,
    );
    return `firewall-cmd --permanent ${flags.join(' ')} && firewall-cmd --reload`;
  }
  // These rules come first, so a denial must spare the host's own clients.
  if (firewall === 'nft') {
    const place = /^\w+ [\w.-]+ [\w.-]+$/.test(chain) ? chain : 'FAMILY TABLE CHAIN';
    return `nft 'insert rule ${place} ${protocol} dport { ${ranges.join(', ')} } ${allows ? 'accept' : 'iif != lo drop'}'`;
  }
  const program = firewall === 'iptables-legacy' ? firewall : 'iptables';
  return `${program} -I INPUT -p ${protocol} -m multiport --dports ${list} ${allows ? '-j ACCEPT' : '! -i lo -j DROP'}`;
}

/** @param blocked ports of one node */
export function firewallCommand(action: 'allow' | 'deny', blocked: readonly BlockedPort[]): string {
  const [first] = blocked;
  if (first === undefined) return '';
  return groupsOf(blocked)
    .map((group) => commandOf(first, group, action === 'allow'))
    .join(' && ');
}
