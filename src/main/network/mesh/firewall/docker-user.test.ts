import assert from 'node:assert/strict';
import { test } from 'node:test';
import { exposuresOf } from '../../../../shared/client/diagnosis/exposed-ports.ts';
import { closingTarget } from '../../../../shared/model/networks/docker-user.ts';
import { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { NodePorts } from '../../../../shared/wire/gen/routes.ts';
import { dockerUserRules } from './docker-user.ts';
import { iptablesFilters, nftFilters } from './listings.ts';
import type { Filter } from './rules.ts';

const PORT = { protocol: 0, publishedPort: 8081, targetPort: 80 } as const;
const ONE_CLIENT = 'DOCKER-USER ! -s 192.0.2.2/32 -i eth0 -j DROP';
const BAN = 'other -s 192.0.2.9/32 -j REJECT';
const UFW_DOCKER = [
  'DOCKER-USER -s 10.0.0.0/8 -j RETURN',
  'DOCKER-USER -d 172.16.0.0/12 -p tcp -m tcp --tcp-flags FIN,SYN,RST,ACK SYN -j other',
  'other -j DROP',
];

const filtersOf = (rules: readonly string[], policy = 'ACCEPT', family = 'ip'): Filter[] =>
  iptablesFilters(
    `:INPUT ${policy}\n:DOCKER-USER -\n:other -\n-A ${rules.join('\n-A ')}`,
    family,
    'iptables',
  );

const reportOf = (filters: readonly Filter[], host = '::') =>
  dockerUserRules(
    filters.map((filter) => ({ ...filter, uplinks: ['eth0'] })),
    { publish: [host], routes: [{ host, port: 443 }] },
    [
      { device: 'eth0', address: '10.1.0.2', cidr: '10.1.0.2/24' },
      { device: 'wg0', address: '10.2.0.2', cidr: '10.2.0.2/24' },
    ],
  );

const advice = (filters: readonly Filter[]): string =>
  reportOf(filters)
    .flatMap((host) => closingTarget(host, PORT) ?? [])
    .join();

test('[FWL3] a drop counts if it would apply to the port under Docker', () => {
  for (const [expected, ...rules] of [
    ['DOCKER-USER', 'DOCKER-USER -m state --state RELATED,ESTABLISHED -j ACCEPT', ONE_CLIENT],
    ['DOCKER-USER', 'DOCKER-USER -i eth0 -m iprange ! --src-range 192.0.2.1-192.0.2.3 -j DROP'],
    ['DOCKER-USER', 'DOCKER-USER -m set --match-set friends src -j RETURN', 'DOCKER-USER -j DROP'],
    [
      'DOCKER-USER',
      'DOCKER-USER -p tcp -m conntrack --ctorigdstport 8081 --ctdir ORIGINAL -j DROP',
    ],
    ['DOCKER-USER', 'DOCKER-USER -p tcp -m multiport ! --dports 443,22 -j DROP'],
    ['DOCKER-USER', 'DOCKER-USER -j other', BAN],
    ['DROP', 'DOCKER-USER -p tcp --dport 80 -j DROP'],
    ['DROP', 'DOCKER-USER -o br-+ -m conntrack --ctstate DNAT -j DROP'],
    ['DROP', ...UFW_DOCKER],
    ['DROP', 'DOCKER-USER -d 172.18.0.2/32 -p tcp --dport 80 -j ACCEPT', ...UFW_DOCKER],
    ['', 'DOCKER-USER -p tcp --dport 80 -j ACCEPT', ...UFW_DOCKER],
    ['', 'DOCKER-USER -p tcp -m conntrack --ctorigdstport 8081 -j RETURN', ONE_CLIENT],
    ['', 'DOCKER-USER -p tcp --dport 8081 -j DROP', 'DOCKER-USER -p udp -j DROP'],
    ['', 'DOCKER-USER -p tcp -m multiport ! --dports 443,80 -j DROP'],
    ['', 'DOCKER-USER -d 192.0.2.7/32 -j DROP', 'DOCKER-USER -s 172.18.0.0/16 -j DROP'],
    ['', 'DOCKER-USER -o eth0 -j DROP', 'DOCKER-USER -i docker0 -j DROP'],
    ['', 'DOCKER-USER -m conntrack --ctstate INVALID -j DROP'],
  ])
    assert.equal(advice(filtersOf(rules)), expected, rules.join('\n'));
});

test('[FWL3] input rules that drop the same clients raise nothing', () => {
  for (const [expected, policy, ...rules] of [
    ['', 'DROP', ONE_CLIENT],
    ['', 'DROP', ONE_CLIENT, 'INPUT -s 192.0.2.2/32 -p tcp --dport 8081 -j ACCEPT'],
    ['', 'ACCEPT', ONE_CLIENT, 'INPUT ! -i lo -p tcp --dport 8081 -j DOCKER-USER'],
    ['', 'ACCEPT', 'DOCKER-USER -j other', 'INPUT -j other', BAN],
    ['DOCKER-USER', 'DROP', ONE_CLIENT, 'INPUT -p tcp --dport 8081 -j ACCEPT'],
    ['DOCKER-USER', 'DROP', ONE_CLIENT, 'INPUT -m limit --limit 5/sec -j ACCEPT'],
    ['DOCKER-USER', 'ACCEPT', ONE_CLIENT, 'INPUT -s 192.0.2.9/32 -j other', 'other -j DROP'],
  ])
    assert.equal(advice(filtersOf(rules, policy)), expected, rules.join('\n'));
  const native = '\tchain in {\n\t\ttype filter hook input priority 0; policy drop;\n\t}\n';
  assert.equal(advice([...filtersOf([ONE_CLIENT]), ...nftFilters(native, 'inet host')]), '');
  const ipv6 = filtersOf(['DOCKER-USER -j DROP'], 'ACCEPT', 'ip6');
  assert.equal(advice([...filtersOf([ONE_CLIENT], 'DROP'), ...ipv6]), 'DOCKER-USER');
});

test('[FWL6] an input rule for the port outranks only a default for all containers', () => {
  const allow = 'INPUT -p tcp -m multiport --dports 8081,443 -j ACCEPT';
  const newer = [
    'DOCKER-USER -d 172.16.0.0/12 -m conntrack --ctstate NEW -j other',
    'other -j DROP',
  ];
  for (const [expected, ...rules] of [
    ['', allow, ...UFW_DOCKER],
    ['', allow, ...newer],
    ['DROP', 'INPUT -p tcp --dport 443 -j ACCEPT', ...newer],
    ['DROP', 'INPUT -p tcp --dport 1024:65535 -j ACCEPT', ...newer],
    ['DROP', 'INPUT -s 192.0.2.2/32 -p tcp --dport 8081 -j ACCEPT', ...newer],
    ['DROP', allow, 'DOCKER-USER -s 192.0.2.2/32 -p tcp --dport 80 -j ACCEPT', ...newer],
    ['DROP', allow, 'DOCKER-USER -p tcp --dport 80 -j DROP'],
    ['DOCKER-USER', allow, 'DOCKER-USER -s 192.0.2.9/32 -j DROP', ...newer],
    ['DOCKER-USER', allow, ONE_CLIENT, ...newer],
  ])
    assert.equal(advice(filtersOf(rules)), expected, rules.join('\n'));
});

const baseChain = (hook: string, [policy, ...rules]: readonly string[]): string =>
  `\tchain ${hook} {\n\t\ttype filter hook ${hook} priority filter; policy ${policy};\n\t\t${rules.join('\n\t\t')}\n\t}\n`;

/** The address families in which the port bypasses a forward chain. Each chain is its policy and its rules. */
const bypassed = (forward: readonly string[], input = ['accept'], others: Filter[] = []): string =>
  reportOf([
    ...nftFilters(baseChain('forward', forward) + baseChain('input', input), 'inet host'),
    ...others,
  ])
    .flatMap((host) => (closingTarget(host, PORT) ? (host.ipv6 ? '6' : '4') : []))
    .join('');

const OFFICE = 'iifname "eth0" ip saddr != 192.0.2.0/24 counter packets 0 bytes 0 drop';

test('[FWL7] a drop in a forward chain counts if it would apply to the port under Docker', () => {
  for (const [expected, ...forward] of [
    ['4', 'accept', OFFICE],
    ['4', 'accept', 'iifname "eth0" oifname "br-*" ip saddr != 192.0.2.2 drop'],
    ['6', 'accept', 'oifname { "docker0", "br-*" } ip6 saddr != @office drop'],
    ['46', 'accept', 'ip saddr @office accept', 'iifname "eth0" reject'],
    ['46', 'accept', 'meta l4proto tcp ct original proto-dst { 22, 8081 } drop'],
    ['46', 'accept', 'ct status dnat tcp dport != { 22, 443 } drop'],
    ['4', 'accept', 'ct original ip daddr 203.0.113.1 drop'],
    ['4', 'accept', 'ip daddr 172.18.0.2 tcp dport 80 drop'],
    ['4', 'accept', 'ip daddr 172.18.0.2 accept', OFFICE],
    ['4', 'accept', 'ip saddr @banned drop'],
    ['4', 'accept', 'meta nfproto ipv4 drop'],
    ['4', 'drop', 'ct state established,related accept', 'iifname "br-*" accept'],
    ['4', 'drop', 'ip saddr 192.0.2.2 ct status dnat accept'],
    ['4', 'drop', 'ip6 daddr fd00::/8 accept'],
    ['6', 'accept', 'meta nfproto ipv6 drop'],
    ['46', 'accept', 'oifname { "eth1", "docker*" } drop'],
    ['46', 'accept', 'oifname != "docker0" drop'],
    ['46', 'accept', 'meta l4proto tcp ct original proto-dst != 22 drop'],
    ['4', 'accept', 'ip saddr { 172.18.0.2, 192.0.2.9 } drop'],
    ['4', 'accept', 'ip daddr { 192.0.2.7, 172.18.0.2-172.18.0.9 } drop'],
    ['4', 'drop', 'ip daddr 172.18.0.2-172.18.0.9 accept'],
    ['', 'accept'],
    ['', 'accept', 'iifname "eth0" oifname "eth1" drop', 'iifname "eth1" oifname "eth0" drop'],
    ['', 'accept', 'iifname "eth0" oifname != { "docker0", "br-*" } drop'],
    ['', 'accept', 'iifname "eth0" ct status ! dnat drop', 'ct state invalid drop'],
    ['', 'accept', 'ip daddr 192.0.2.7 drop', 'ip saddr { 172.18.0.2, 172.19.0.0/16 } drop'],
    ['', 'accept', 'tcp dport 8081 drop', 'tcp dport != { 80, 443 } drop', 'udp dport != 53 drop'],
    ['', 'accept', 'meta l4proto tcp ct original proto-dst 8081 accept', OFFICE],
    ['', 'accept', 'ct status != dnat drop', 'iifname != { "eth1", "eth0" } drop'],
    ['', 'accept', 'meta l4proto tcp ct original proto-dst != { 22, 8081 } drop'],
    ['', 'drop', 'meta nfproto ipv4 ct direction original ct original ip daddr 10.1.0.2 accept'],
    ['', 'drop', 'ip daddr { 172.18.0.2, 172.19.0.0/16 } accept'],
    ['', 'drop', 'ct status dnat accept'],
    ['', 'drop', 'oifname { "docker0", "br-*" } accept'],
    ['', 'drop', 'iifname "eth0" ip daddr 172.16.0.0/12 tcp dport { 80, 443 } accept'],
  ])
    assert.equal(bypassed(forward), expected, forward.join('\n'));
});

test("[FWL7] a chain of both address families is reported once, and only a plain name reaches the user's command", () => {
  const { spec } = Service.create({ spec: { endpoint: { ports: [PORT] } } });
  const forward = baseChain('forward', ['accept', 'iifname "eth0" reject']);
  for (const [table, chain] of [
    ['inet host', 'inet host forward'],
    ['inet a;b', 'FAMILY TABLE CHAIN'],
  ] as const) {
    const dockerUser = reportOf(nftFilters(forward, table));
    const reported = [NodePorts.create({ nodeId: 'a', dockerUser })];
    const hosts = { nodes: [Node.create({ id: 'a' })], reported, networkOf: () => undefined };
    assert.deepEqual(
      exposuresOf(spec, spec.endpoint?.ports ?? [], hosts).map(({ command }) => command),
      [`nft list chain ${chain}`],
    );
  }
});

test('[FWL6] [FWL7] input rules answer a forward chain as they answer DOCKER-USER', () => {
  const allow = ['drop', 'tcp dport 8081 accept'];
  assert.equal(bypassed(['accept', OFFICE], ['accept', OFFICE]), '');
  assert.equal(bypassed(['accept', OFFICE], ['drop']), '');
  assert.equal(bypassed(['accept', OFFICE], allow), '4');
  assert.equal(bypassed(['drop'], allow), '');
  assert.equal(bypassed(['accept', 'iifname "eth0" drop'], ['accept', OFFICE]), '6');
  const ban = ['accept', 'ip saddr @banned drop'];
  assert.equal(bypassed(ban, ban), '');
  const leftOver = filtersOf(['INPUT -j DOCKER-USER']);
  assert.equal(bypassed(['accept', OFFICE], ['accept'], leftOver), '4');
  assert.equal(bypassed(['accept', 'jump DOCKER-USER', OFFICE]), '4');
});

test('[FWL3] a report is small, names no client, and has only the listeners that outsiders reach', () => {
  const bans = Array.from({ length: 250 }, (_, at) => `DOCKER-USER -s 192.0.2.${at}/32 -j DROP`);
  const [report = assert.fail()] = reportOf(filtersOf(bans));
  assert.ok(report.rules.length < 50);
  assert.doesNotMatch(JSON.stringify(report), /192\.0/);
  assert.deepEqual(
    [report.addresses, report.routePorts],
    [['::', '', '0.0.0.0', '10.1.0.2'], [443]],
  );
  const [onVpn] = reportOf(filtersOf(bans), '10.2.0.2');
  assert.deepEqual([onVpn?.addresses, onVpn?.routePorts], [['::', '10.1.0.2'], []]);
  assert.deepEqual(reportOf(filtersOf(['DOCKER-USER -j RETURN'])), []);
});
