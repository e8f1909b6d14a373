/** The nftables rules for the virtual IPs of one bridge (SPEC.md, rules VIP1, VIP4, VIP15 to VIP17 and VIP30). Pure. */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import type { Groups } from './backend-pool.ts';
import type { Targets } from './virtual-ip-plan.ts';
import type { Earlier } from './watched-map.ts';

export type Rules = {
  /** The source address of balanced connections that cannot keep their own. */
  readonly source: string;
  /** Whether conntrack sees the packets that cross the bridge. */
  readonly keepsSource?: boolean;
  /** This host's addresses on the network, `source` among them. */
  readonly attachments: readonly string[];
  readonly virtualIps: ReadonlyMap<string, Targets>;
  /** The virtual IPs whose targets are starting tasks. */
  readonly starting: ReadonlySet<string>;
};

const chainOf = (virtualIp: string): string => `vip_${virtualIp.replaceAll('.', '_')}`;
const groupChainOf = (virtualIp: string, at: number): string => `${chainOf(virtualIp)}_group${at}`;

const HASH = { factor: 31, modulus: 1_000_003 };

/**
 * The kernel's counter restarts whenever a rule is replaced. If every rule began at the lowest address, the last
 * tasks of a quiet service would get no connection during an update. So the start depends on the whole list.
 */
function rotated(backends: readonly string[]): readonly string[] {
  let hash = 0;
  for (const part of backends.flatMap((address) => address.split('.')))
    hash = (hash * HASH.factor + Number(part)) % HASH.modulus;
  const first = hash % backends.length;
  return [...backends.slice(first), ...backends.slice(0, first)];
}

/** Without a healthy task the first packet is dropped, so the client's kernel sends it again. */
function balancing(backends: readonly string[]): string {
  if (backends.length === 0) return 'drop';
  const turns = rotated(backends).map((address, turn) => `${turn} : ${address}`);
  return `dnat to numgen inc mod ${backends.length} map { ${turns.join(', ')} }`;
}

/** Each group gets as many connections in a row as it has tasks, so each task gets one in every round. */
function mainRule(virtualIp: string, groups: Groups, source: string): string {
  if (groups.length === 1) return balancing(groups.flat());
  // A new rule starts at its first group, which should not be the same one on all hosts.
  const first = Number(source.split('.').at(-1));
  const ranges: string[] = [];
  let total = 0;
  for (let step = 0; step < groups.length; step += 1) {
    const at = (first + step) % groups.length;
    const size = groups[at]?.length ?? 0;
    const range = size === 1 ? total : `${total}-${total + size - 1}`;
    if (size > 0) ranges.push(`${range} : goto ${groupChainOf(virtualIp, at)}`);
    total += size;
  }
  return `numgen inc mod ${total} vmap { ${ranges.join(', ')} }`;
}

/** The groups that have chains of their own. An empty group has one too, to which no rule leads. */
const chained = (targets: Targets | undefined): Groups =>
  targets === undefined || targets.groups.length === 1 ? [] : targets.groups;

const WAITING_HOOK = 'type filter hook postrouting priority 0;';

/** Hides that a starting task refuses a connection or has no network yet, so the client's kernel tries again. */
function waitingRules({ starting }: Rules): readonly string[] {
  if (starting.size === 0) return [];
  const reply = `ct direction reply ct original ip daddr { ${[...starting].toSorted().join(', ')} }`;
  return [
    'ct status assured accept',
    `${reply} tcp flags & rst == rst drop`,
    `${reply} icmp type destination-unreachable drop`,
  ];
}

/** After the source NAT of `replyRules`, which wins. */
const PEERS_HOOK = 'type nat hook postrouting priority 91;';

/** The receiver's host changes the source, because each host takes the packets to a virtual IP for itself. */
function peerRules({ virtualIps }: Rules): readonly string[] {
  const peers = [...virtualIps].flatMap(([address, { peer }]) =>
    peer ? { address, ...peer } : [],
  );
  const receivers = [...new Set(peers.flatMap((peer) => peer.receivers))].toSorted();
  if (peers.length < 2 || receivers.length === 0) return [];
  const toPeer = `ip daddr { ${receivers.join(', ')} }`;
  return peers
    .filter(({ senders }) => senders.length > 0)
    .map(
      ({ address, senders }) => `ip saddr { ${senders.join(', ')} } ${toPeer} snat to ${address}`,
    );
}

const baseChain = (name: string, hook: string, rules: readonly string[]): string[] =>
  rules.length === 0 ? [] : [`chain ${name} { ${hook} ${rules.join('; ')}; }`];

const replacingBaseChain = (chain: string, hook: string, rules: readonly string[]): string[] => [
  `add chain ${chain} { ${hook} }`,
  `flush chain ${chain}`,
  ...rules.map((rule) => `add rule ${chain} ${rule}`),
];

const elements = (items: readonly string[]): string =>
  items.length === 0 ? '' : `elements = { ${items.join(', ')} };`;

/**
 * This host has to undo the destination NAT in each reply. Source NAT leads replies to it where they would bypass
 * conntrack: on a bridge that is not filtered, and for a task that is balanced to itself.
 */
function replyRules(device: string, { source, keepsSource = false }: Rules): readonly string[] {
  const chain = 'chain postrouting { type nat hook postrouting priority 90;';
  const balanced = 'ct status dnat ct original ip daddr @addresses';
  if (!keepsSource) return [chain, `  ${balanced} snat to ${source}; }`];
  return [
    // nft cannot compare two fields of a packet, but it can look the pair up.
    'set loops { type ipv4_addr . ipv4_addr; flags dynamic, timeout; timeout 1m; size 65535; }',
    chain,
    `  ${balanced} update @loops { ip saddr . ip saddr };`,
    `  ${balanced} ip saddr . ip daddr @loops snat to ${source}; }`,
    // A segment outside the TCP window gets no NAT, so the client would answer it with a reset.
    'chain forward { type filter hook forward priority -10;',
    `  iifname "${device}" oifname "${device}" ct state invalid tcp flags & (syn | fin | rst) == 0 drop; }`,
  ];
}

/** The NAT chains run before Docker's. The input chain keeps the host's own ports from being reached at these addresses. */
export function tableContent(device: string, rules: Rules): string {
  const { source, attachments } = rules;
  const virtualIps = [...rules.virtualIps.keys()];
  const verdicts = virtualIps.map((address) => `${address} : goto ${chainOf(address)}`);
  return [
    ...[...rules.virtualIps].flatMap(([address, targets]) => [
      ...chained(targets).map(
        (group, at) => `chain ${groupChainOf(address, at)} { ${balancing(group)}; }`,
      ),
      `chain ${chainOf(address)} { ${mainRule(address, targets.groups, source)}; }`,
    ]),
    `map services { type ipv4_addr : verdict; ${elements(verdicts)} }`,
    `set addresses { type ipv4_addr; ${elements([...attachments, ...virtualIps])} }`,
    'chain prerouting { type nat hook prerouting priority -110;',
    `  iifname "${device}" meta l4proto != icmp ip daddr vmap @services; }`,
    ...replyRules(device, rules),
    ...baseChain('waiting', WAITING_HOOK, waitingRules(rules)),
    ...baseChain('peers', PEERS_HOOK, peerRules(rules)),
    'chain input { type filter hook input priority -10;',
    `  iifname "${device}" ip daddr @addresses icmp type echo-request accept;`,
    // Replies to the host's own connections, such as those of `skein doctor`.
    '  ip daddr @addresses ct direction reply accept;',
    // A server may try to reach a client at the address that it saw. Redis Sentinel would wait for minutes.
    `  iifname "${device}" ip daddr ${source} tcp flags & (syn | ack) == syn reject with tcp reset;`,
    '  ip daddr @addresses drop; }',
  ].join('\n');
}

const isStarting = (targets: Targets | undefined): boolean => targets?.kind === 'starting';

const emptying = (chain: string): string[] => [`add chain ${chain}`, `flush chain ${chain}`];
const replacing = (chain: string, rule: string): string[] => [
  ...emptying(chain),
  `add rule ${chain} ${rule}`,
];

/**
 * The commands that change the virtual IPs in `earlier`. Workers that share a Docker Engine share the table, so each
 * command also succeeds if another worker has already run it.
 *
 * @param isExact false if the kernel may have other groups than `earlier`: a changed service is then written whole
 */
export function tableChanges(
  table: string,
  rules: Rules,
  earlier: Earlier<Targets>,
  isExact = true,
): string {
  const lines: string[] = [];
  if (earlier.entries().some(([address, old]) => isStarting(old) !== rules.starting.has(address))) {
    lines.push(...replacingBaseChain(`${table} waiting`, WAITING_HOOK, waitingRules(rules)));
  }
  let havePeersChanged = false;
  for (const [address, old] of earlier) {
    const targets = rules.virtualIps.get(address);
    havePeersChanged ||= !deepEqual(old?.peer, targets?.peer);
    if (deepEqual(old?.groups, targets?.groups)) continue;
    const chain = `${table} ${chainOf(address)}`;
    const groupChain = (at: number): string => `${table} ${groupChainOf(address, at)}`;
    const adding = [
      `add element ${table} services { ${address} : goto ${chainOf(address)} }`,
      `add element ${table} addresses { ${address} }`,
    ];
    const [oldGroups, groups] = [chained(old), chained(targets)];
    for (const [at, group] of groups.entries()) {
      if (!isExact || !deepEqual(group, oldGroups[at]))
        lines.push(...replacing(groupChain(at), balancing(group)));
    }
    if (targets !== undefined) {
      lines.push(...replacing(chain, mainRule(address, targets.groups, rules.source)));
      if (old === undefined) lines.push(...adding);
    } else {
      lines.push(
        `add chain ${chain}`,
        ...adding,
        `delete element ${table} services { ${address} }`,
        `delete element ${table} addresses { ${address} }`,
        `flush chain ${chain}`,
        `delete chain ${chain}`,
      );
    }
    for (let at = groups.length; at < oldGroups.length; at += 1)
      lines.push(...emptying(groupChain(at)), `delete chain ${groupChain(at)}`);
  }
  if (havePeersChanged)
    lines.push(...replacingBaseChain(`${table} peers`, PEERS_HOOK, peerRules(rules)));
  return lines.map((line) => `${line}\n`).join('');
}
