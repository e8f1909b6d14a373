import assert from 'node:assert/strict';
import { test } from 'node:test';
import { iptablesFilters, nftFilters } from './listings.ts';
import { blockedBy, type Filter } from './rules.ts';

const PORTS = [{ port: 8080, protocol: 0 }];

const withUplink = (filters: readonly Filter[], uplink: string): Filter[] =>
  filters.map((filter) => ({ ...filter, uplinks: [uplink] }));

test('[FWL1] [FWL4] a rule of iptables that may let a client in raises no alarm', () => {
  for (const [rule, count] of [
    ['-p tcp -m tcp ! --dport 22 -j ACCEPT', 0],
    ['! -i lo -j ACCEPT', 0],
    ['-m set --match-set friends src -j ACCEPT', 0],
    ['-j NFQUEUE --queue-num 1', 0],
    ['-i docker0 -j ACCEPT', 1],
    ['-p tcp -m tcp --dport 8080 -j bans', 1],
    ['-m comment --comment "no -j ACCEPT" -j DROP', 1],
  ] as const) {
    const listing = `:INPUT DROP\n:bans -\n-A INPUT ${rule}\n-A bans -s 192.0.2.1/32 -j REJECT\n`;
    assert.equal(blockedBy(iptablesFilters(listing, 'ip', 'iptables'), PORTS).length, count, rule);
  }
});

test('[FWL5] a rule for all ports of some clients is only an exception', () => {
  for (const [rule, expected] of [
    ['-i tailscale0 -j ACCEPT', ['tailscale0']],
    ['-j office', ['192.0.2.1']],
    ['-p tcp --dport 8080 -j office', undefined],
    ['! -s 192.0.2.1/32 -j ACCEPT', undefined],
  ] as const) {
    const listing = `:INPUT DROP\n:office -\n-A INPUT ${rule}\n-A office -s 192.0.2.1/32 -j ACCEPT\n`;
    const [blocked] = blockedBy(iptablesFilters(listing, 'ip', 'iptables'), PORTS);
    assert.deepEqual(blocked?.exceptions, expected, rule);
  }
});

test('[FWL5] a rule for an interface lets everyone in only if that has a default route', () => {
  for (const [device, uplink, count] of [
    ['eth0', 'eth0', 0],
    ['eth+', 'eth0', 0],
    ['wg0', 'wg0', 0],
    ['eth1', 'eth0', 1],
    ['nebula1', 'eth0', 1],
  ] as const) {
    const listing = `:INPUT DROP\n-A INPUT -i ${device} -j ACCEPT`;
    const filters = withUplink(iptablesFilters(listing, 'ip', 'iptables'), uplink);
    assert.equal(blockedBy(filters, PORTS).length, count, device);
  }
});

const chain = (name: string, ...rules: string[]): string =>
  `\tchain ${name} {\n\t\t${rules.join('\n\t\t')}\n\t}\n`;

test('[FWL1] [FWL4] a rule of nftables that may let a client in raises no alarm', () => {
  for (const [rule, count] of [
    ['tcp dport != 22 accept', 0],
    ['tcp dport > 1024 accept', 0],
    ['tcp dport http-alt accept', 0],
    ['tcp dport vmap @ports', 0],
    ['meta l4proto . th dport { tcp . 8080 } accept', 0],
    ['tcp sport . tcp dport vmap { 1 . 8080 : accept }', 0],
    ['ip saddr 192.0.2.1 return', 0],
    ['iifname "eth0" goto trusted', 0],
    ['iifname "wg0" goto trusted', 1],
    ['ip saddr 192.0.2.1 tcp dport > 1024 accept', 0],
    ['iifname "wg0" goto empty', 0],
    ['iifname "wg0" jump empty', 1],
    ['iifname "docker0" goto trusted', 1],
    ['ct status dnat accept', 1],
    ['meta l4proto { icmp, ipv6-icmp } accept', 1],
  ] as const) {
    const hook = 'type filter hook input priority filter + 10; policy accept;';
    const input = chain('input', hook, rule, 'reject with icmpx admin-prohibited');
    const filters = nftFilters(input + chain('trusted', 'accept') + chain('empty'), 'inet host');
    assert.equal(blockedBy(withUplink(filters, 'eth0'), PORTS).length, count, rule);
  }
});

test('[FWL1] a forward chain blocks no port', () => {
  const counts = ['input', 'forward'].map((hook) => {
    const own = `\tchain own {\n\t\ttype filter hook ${hook} priority 0; policy drop;\n\t}\n`;
    return blockedBy(nftFilters(own, 'inet host'), PORTS).length;
  });
  assert.deepEqual(counts, [1, 0]);
});
