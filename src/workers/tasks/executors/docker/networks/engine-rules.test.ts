import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { call } from '../../../../../shared/host/docker/calls.ts';
import { bindingsOf, writesRules } from './engine-process.ts';
import { EngineRules, type RulesHost } from './engine-rules.ts';

const FILTER =
  '*filter\n:DOCKER - [0:0]\n-A FORWARD -j DOCKER-USER\n-A FORWARD -i br-1 -j ACCEPT\nCOMMIT\n';
const NAT =
  '*nat\n:DOCKER - [0:0]\n-A POSTROUTING -s 10.0.1.0/24 ! -o br-1 -j MASQUERADE\nCOMMIT\n';
const NFT = 'nft --terse list ruleset ip';
const CHAINS = {
  'filter-FORWARD': [
    'type filter hook forward priority filter; policy accept;',
    'oifname vmap @in',
  ],
  'nat-POSTROUTING': ['type nat hook postrouting priority srcnat;', 'iifname vmap @out'],
  'filter-forward-in__br-1': ['counter drop'],
  'nat-postrouting-out__br-1': ['oifname != "br-1" masquerade'],
};
const nativeTable = (chains: Record<string, string[]>): string =>
  `table ip docker-bridges {\n${Object.entries(chains)
    .map(
      ([name, lines]) => `\tchain ${name} {\n${lines.map((line) => `\t\t${line}\n`).join('')}\t}\n`,
    )
    .join('\n')}}\n`;
const flushed = (table: string): string => table.replaceAll(/^-A.*\n/gm, '');

const rulesWith = (listings: Record<string, string>, host: Partial<RulesHost> = {}): EngineRules =>
  new EngineRules(
    {
      bridges: async () => [{ device: 'br-1', isMasqueraded: true }],
      writesRules: async () => true,
      forwards: async () => true,
      list: async (command) => listings[command],
      pause: async () => undefined,
      ...host,
    },
    assert.fail,
  );

test('[DOC90] flushed or outdated rules are lost until they are back', async () => {
  const outdated = (FILTER + NAT).replaceAll('br-1', 'br-10');
  for (const listing of ['', flushed(FILTER) + NAT, FILTER + flushed(NAT), outdated]) {
    const listings = { 'iptables-save': listing };
    const rules = rulesWith(listings);
    assert.equal(await rules.areLost(false), true, listing);
    listings['iptables-save'] = FILTER + NAT;
    assert.equal(await rules.areLost(false), false);
    listings['iptables-save'] = listing;
    assert.equal(await rules.areLost(false), false, 'an unused engine is not checked');
    rules.suspect();
    assert.equal(await rules.areLost(false), true);
  }
});

test('[DOC90] rules that are elsewhere, unwanted, unreadable or briefly missing are not lost', async () => {
  const empty = { 'iptables-save': '' };
  const reloading = { ...empty };
  for (const rules of [
    rulesWith({ ...empty, 'iptables-legacy-save': NAT + FILTER }),
    rulesWith({ ...empty, [NFT]: nativeTable(CHAINS) }),
    rulesWith({ [NFT]: '' }),
    rulesWith({ 'iptables-save': "# Table `filter' is incompatible, use 'nft' tool.\n" }),
    rulesWith(empty, { writesRules: async () => false }),
    rulesWith(empty, { bridges: async () => [] }),
    rulesWith(reloading, { pause: async () => void (reloading['iptables-save'] = FILTER + NAT) }),
  ])
    assert.equal(await rules.areLost(true), false);
});

test('[DOC90] a remnant of the native table, or chains that nothing jumps to, are lost rules', async () => {
  const tables = Object.entries(CHAINS).flatMap(([name, lines]) => [
    nativeTable({ ...CHAINS, [name]: lines.slice(0, -1) }),
    nativeTable(Object.fromEntries(Object.entries(CHAINS).filter(([other]) => other !== name))),
  ]);
  const other = nativeTable(CHAINS).replace('docker-bridges', 'other');
  for (const table of [...tables, nativeTable({}) + other])
    assert.equal(await rulesWith({ [NFT]: table }).areLost(true), true, table);
  const unhooked = FILTER.replaceAll('-A FORWARD', '-A DOCKER-FORWARD');
  assert.equal(await rulesWith({ 'iptables-save': unhooked + NAT }).areLost(true), true);
  const [jump, rule] = ['-A FORWARD -j DOCKER-FORWARD\n', '-A DOCKER-FORWARD -j DOCKER-CT\n'];
  for (const rules of [jump + rule, jump, rule]) {
    const listing = FILTER.replace('COMMIT', `:DOCKER-FORWARD - [0:0]\n${rules}COMMIT`) + NAT;
    assert.equal(
      await rulesWith({ 'iptables-save': listing }).areLost(true),
      rules !== jump + rule,
    );
  }
});

test("[DOC90] a flag or the configuration file turns the engine's rules off", async () => {
  const files: Record<string, string> = { '/off.json': '{ "iptables" : false }' };
  const writes = (...flags: string[]) =>
    writesRules(['dockerd', ...flags], async (path) => files[path] ?? '');
  assert.equal(await writes('--ip6tables=false'), true);
  assert.equal(await writes('--iptables=false'), false);
  assert.equal(await writes('--config-file', '/off.json'), false);
  assert.equal(await writes('--config-file=/off.json'), false);
  files['/etc/docker/daemon.json'] = '{"iptables":false}';
  assert.equal(await writes(), false);
});

test("[DOC90] the engine's error about a missing chain names the cause", async () => {
  const message =
    'iptables failed: iptables --wait -t nat -I DOCKER -i br-1 -j RETURN: iptables: No chain/target/match by that name.';
  const failing = () => Promise.reject(Object.assign(new Error(message), { statusCode: 500 }));
  await assert.rejects(call(failing), /restart Docker on that host.*No chain/);
});

test('[DOC90] IP forwarding that was turned off counts as lost rules', async () => {
  const rules = rulesWith({ 'iptables-save': FILTER + NAT }, { forwards: async () => false });
  assert.equal(await rules.areLost(true), true);
});

test('[DOC90] a busy host reports the loss at its first check', async () => {
  assert.equal(
    await rulesWith({ 'iptables-save': '' }, { pause: () => sleep(2100) }).areLost(true),
    true,
  );
});

test("[MNG34] the engine's default addresses are read from its flags and its file", async () => {
  const option = 'com.docker.network.bridge.host_binding_ipv4';
  for (const [flags, file, expected] of [
    [['--ipv6'], { bip: '10.0.0.1/24' }, '0.0.0.0,0.0.0.0'],
    [['--ip', '::1', `--default-network-opt=bridge=${option}=127.0.0.2`], {}, '127.0.0.2,::1'],
    [
      [],
      { ip: '::1', 'default-network-opts': { bridge: { [option]: '127.0.0.2' } } },
      '127.0.0.2,::1',
    ],
  ] as const) {
    const found = await bindingsOf(['dockerd', ...flags], async () => JSON.stringify(file));
    assert.equal(found.map(({ name }) => name).join(), expected);
  }
});
