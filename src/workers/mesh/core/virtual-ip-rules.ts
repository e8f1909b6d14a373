/** The nftables rules for the virtual IPs of one bridge (SPEC.md, rules VIP1, VIP4 and VIP15). Pure. */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import type { VirtualIpPlan } from './virtual-ip-plan.ts';

export type Rules = Pick<VirtualIpPlan, 'source' | 'attachments' | 'backends'> &
  Partial<Pick<VirtualIpPlan, 'starting'>>;

const chainOf = (virtualIp: string): string => `vip_${virtualIp.replaceAll('.', '_')}`;

/** Without a healthy task the first packet is dropped, so the client's kernel sends it again. */
function balancing(backends: readonly string[]): string {
  if (backends.length === 0) return 'drop';
  const turns = backends.map((address, turn) => `${turn} : ${address}`);
  return `dnat to numgen inc mod ${backends.length} map { ${turns.join(', ')} }`;
}

/** By virtual IP: where its connections go. */
const targetsOf = ({ backends, starting = new Map() }: Rules): Rules['backends'] =>
  starting.size === 0 ? backends : new Map([...backends, ...starting]);

const WAITING_HOOK = 'type filter hook postrouting priority 0;';

/** Hides that a starting task refuses a connection or has no network yet, so the client's kernel tries again. */
function waitingRules({ starting = new Map() }: Rules): readonly string[] {
  if (starting.size === 0) return [];
  const reply = `ct direction reply ct original ip daddr { ${[...starting.keys()].join(', ')} }`;
  return [
    'ct status assured accept',
    `${reply} tcp flags & rst == rst drop`,
    `${reply} icmp type destination-unreachable drop`,
  ];
}

const elements = (items: readonly string[]): string =>
  items.length === 0 ? '' : `elements = { ${items.join(', ')} };`;

/**
 * The NAT chains run before Docker's. Source NAT brings replies back through this host, which has to undo the
 * destination NAT. The input chain keeps the host's own ports from being reached at these addresses.
 */
export function tableContent(device: string, rules: Rules): string {
  const { source, attachments } = rules;
  const backends = targetsOf(rules);
  const waiting = waitingRules(rules);
  const virtualIps = [...backends.keys()];
  const verdicts = virtualIps.map((address) => `${address} : goto ${chainOf(address)}`);
  return [
    ...[...backends].map(
      ([address, tasks]) => `chain ${chainOf(address)} { ${balancing(tasks)}; }`,
    ),
    `map services { type ipv4_addr : verdict; ${elements(verdicts)} }`,
    `set addresses { type ipv4_addr; ${elements([...attachments, ...virtualIps])} }`,
    'chain prerouting { type nat hook prerouting priority -110;',
    `  iifname "${device}" meta l4proto != icmp ip daddr vmap @services; }`,
    'chain postrouting { type nat hook postrouting priority 90;',
    `  ct status dnat ct original ip daddr @addresses snat to ${source}; }`,
    ...(waiting.length === 0 ? [] : [`chain waiting { ${WAITING_HOOK} ${waiting.join('; ')}; }`]),
    'chain input { type filter hook input priority -10;',
    `  iifname "${device}" ip daddr @addresses icmp type echo-request accept;`,
    // Replies to the host's own connections, such as those of `skein doctor`.
    '  ip daddr @addresses ct direction reply accept;',
    '  ip daddr @addresses drop; }',
  ].join('\n');
}

/**
 * The commands that change only the services that differ; undefined if the table must be replaced. Workers that
 * share a Docker Engine share the table, so each command also succeeds if another worker has already run it.
 */
export function tableChanges(table: string, before: Rules, after: Rules): string | undefined {
  if (!deepEqual(before.attachments, after.attachments)) return undefined;
  const lines: string[] = [];
  const addElements = (address: string): number =>
    lines.push(
      `add element ${table} services { ${address} : goto ${chainOf(address)} }`,
      `add element ${table} addresses { ${address} }`,
    );
  const waiting = waitingRules(after);
  if (!deepEqual(waitingRules(before), waiting)) {
    lines.push(
      `add chain ${table} waiting { ${WAITING_HOOK} }`,
      `flush chain ${table} waiting`,
      ...waiting.map((rule) => `add rule ${table} waiting ${rule}`),
    );
  }
  const oldTargets = targetsOf(before);
  for (const [address, tasks] of targetsOf(after)) {
    const old = oldTargets.get(address);
    if (deepEqual(old, tasks)) continue;
    const chain = `${table} ${chainOf(address)}`;
    lines.push(
      `add chain ${chain}`,
      `flush chain ${chain}`,
      `add rule ${chain} ${balancing(tasks)}`,
    );
    if (old === undefined) addElements(address);
  }
  for (const address of before.backends.keys()) {
    if (after.backends.has(address)) continue;
    const chain = `${table} ${chainOf(address)}`;
    lines.push(`add chain ${chain}`);
    addElements(address);
    lines.push(
      `delete element ${table} services { ${address} }`,
      `delete element ${table} addresses { ${address} }`,
      `flush chain ${chain}`,
      `delete chain ${chain}`,
    );
  }
  return lines.map((line) => `${line}\n`).join('');
}

/** Whether a task or a virtual IP has been taken out. */
export function hasLostBackend(before: Rules, after: Rules): boolean {
  const targets = targetsOf(after);
  return [...targetsOf(before)].some(([address, tasks]) => {
    const now = targets.get(address) ?? [];
    return !deepEqual(tasks, now) && !new Set(tasks).isSubsetOf(new Set(now));
  });
}
