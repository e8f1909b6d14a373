import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClientError } from '../../../shared/client/errors.ts';
import {
  addressToward,
  firstAddress,
  managerCandidates,
  mayBeTranslated,
} from './address-choice.ts';
import { addressOptions, isChosen, optionsIn, withAddress } from './address-options.ts';
import { dialledNameIn, type Host, networkIn } from './host-network.ts';
import { tcpFailure } from './path-causes.ts';
import { Paths } from './paths.ts';

const hostWith = (lines: string, dialled?: string): Host => ({
  ...networkIn(lines.replaceAll('; ', '\n'), dialled),
  name: 'h',
  ssh: undefined,
  shell: () => assert.fail('no script should run'),
});

const OVER_IPV6 = 'ssh=2001:db8::9 5 2001:db8::1 22; own=172.17.0.1 docker0';
const BEHIND_NAT = hostWith('ssh=192.0.2.9 5 10.0.0.1 22', '203.0.113.1');

test('[SET30] the first manager advertises IPv4 if it can', () => {
  const both = `${OVER_IPV6}; own=10.0.0.1 lan; own=192.0.2.1 wan; own=192.0.2.2 wan; source=192.0.2.1`;
  assert.equal(firstAddress(hostWith(both)), '192.0.2.1');
  assert.equal(firstAddress(hostWith(both, '192.0.2.2')), '192.0.2.2');
  assert.equal(firstAddress(hostWith(OVER_IPV6)), '2001:db8::1');
  assert.equal(firstAddress(hostWith('ssh=127.0.0.1 5 127.0.0.1 22; own=a;b wan')), undefined);
});

test('[SET30] behind NAT, a host has one address for its own network and one for others', () => {
  assert.equal(firstAddress(BEHIND_NAT), '10.0.0.1');
  assert.equal(addressToward(BEHIND_NAT, '10.0.7.1', '10.0.0.1'), '10.0.0.1');
  assert.equal(addressToward(BEHIND_NAT, '192.0.2.1', '10.0.0.1'), '203.0.113.1');
  assert.equal(dialledNameIn('hostname a.test\nport 22\n', '22'), 'a.test');
  assert.equal(dialledNameIn('hostname a.test\nport 2201\n', '22'), undefined);
  assert.equal(dialledNameIn('hostname a.test\nport 22\nproxycommand x\n', '22'), undefined);
});

test('[SET31] a private link is tried before a VPN, and both before a public address', () => {
  const manager = hostWith(
    'own=192.0.2.1 wan; own=100.64.0.1 vpn; own=10.0.0.1 lan; own=192.168.122.1 virbr0; mtu vpn=1280; mtu lan=1450',
  );
  const joining = hostWith('own=192.168.122.1 virbr0');
  assert.deepEqual(managerCandidates(manager, '192.0.2.1', joining), [
    '10.0.0.1',
    '100.64.0.1',
    '192.0.2.1',
  ]);
  assert.equal(managerCandidates(manager, '100.64.0.1', joining)[0], '100.64.0.1');
  assert.deepEqual(managerCandidates(BEHIND_NAT, '10.0.0.1', joining), ['10.0.0.1', '203.0.113.1']);
});

test('[SET32] a firewall is blamed only when nothing else explains a closed port', () => {
  const from = hostWith('own=192.0.2.2 wan; own=10.9.0.1 lan');
  const cases = [
    ['192.0.2.1', 'listener=10.0.0.1:7947', 'refused', /listens only on 10.0.0.1/],
    ['2001:db8::1', 'listener=0.0.0.0:7947', 'refused', /listens only on 0.0.0.0/],
    ['192.0.2.1', 'listener=[::]:22', 'refused', /nothing listens/],
    ['192.0.2.7', '', 'silent', /does not have that address/],
    ['10.0.0.1', '', 'silent', /no private network that leads to it/],
    ['10.9.0.1', '', 'refused', /has that address itself/],
    ['192.0.2.1', '', 'unrouted', /has no route/],
    ['192.0.2.1', 'listener=*:7947', 'refused', /: a firewall rejects/],
    ['192.0.2.1', 'firewall=firewalld', 'unreachable', /firewall-cmd .*7947\/tcp.*--zone/],
  ] as const;
  for (const [host, lines, outcome, cause] of cases) {
    const to = hostWith(`own=192.0.2.1 wan; own=10.0.0.1 lan; ${lines}`);
    const text = tcpFailure(
      { from, to, endpoint: { host, port: 7947 }, source: '192.0.2.2' },
      outcome,
    );
    assert.match(text, cause);
    assert.equal(text.includes('firewall'), cause.source.includes('firewall'), text);
  }
});

test("[SET33] a new address keeps the user's other options and ports", () => {
  const choice = { ip: '10.0.0.2', isOwn: true, isGiven: true };
  const before = '--label a=$1 --listen-mesh=10.0.0.1:8000 --listen-remote-api 0.0.0.0:4242';
  const after =
    '--label a=$1 --listen-mesh 10.0.0.2:8000 --listen-remote-api 0.0.0.0:4242 --advertise-remote-api 10.0.0.2:4242';
  assert.equal(withAddress(before, choice), after);
  assert.equal(withAddress(after, choice), after);
  assert.match(withAddress(before, { ...choice, isOwn: false }), /--listen-mesh 0.0.0.0:8000/);
  assert.equal(
    addressOptions({ ip: 'fd00::1', isOwn: true, isGiven: false }),
    '--advertise-remote-api [fd00::1]:2377 --listen-remote-api [::]:2377 --listen-mesh [::]:7947',
  );
  for (const line of [
    'SKEIN_OPTIONS="-l debug" \r',
    " SKEIN_OPTIONS='-l debug'",
    'SKEIN_OPTIONS=-l debug',
  ])
    assert.equal(optionsIn(`SKEIN_OPTIONS=old\n${line}\n#SKEIN_OPTIONS=x`)?.options, '-l debug');
  for (const value of ['"-l \\\ndebug"', '"-l\ndebug"', `"--label 'a=b c'"`])
    assert.equal(optionsIn(`SKEIN_OPTIONS=${value}`), undefined);
});

test('[SET34] a rule of ufw that does not help is deleted again', async () => {
  const scripts: string[] = [];
  const from = { ...hostWith('own=192.0.2.2 wan'), shell: async () => 'silent' };
  const shell = async (script: string): Promise<string> => {
    scripts.push(script);
    return 'Rule added';
  };
  const to = { ...hostWith('own=192.0.2.1 wan; firewall=ufw'), shell };
  const endpoint = { host: '192.0.2.1', port: 2377 };
  assert.match(
    (await new Paths(false, assert.fail).tcp(from, to, endpoint)).line,
    /"ufw prepend allow/,
  );
  assert.equal(scripts.length, 0);
  assert.match(
    (await new Paths(true, assert.fail).tcp(from, to, endpoint)).line,
    /allowing it in ufw on h did not help/,
  );
  assert.equal(scripts.at(-1), 'ufw delete allow proto tcp from 192.0.2.2 to any port 2377,7947');
  await new Paths(true, assert.fail).tcp(from, to, { ...endpoint, port: 4242 });
  assert.match(scripts.at(-2) ?? '', /grep -qF '.* port 2377,4242,7947 proto tcp'/);
});

test('[SET31] an address counts as chosen also without the variable that set-up writes', () => {
  for (const options of [
    '--advertise-remote-api 192.0.2.1:2377 --listen-mesh 192.0.2.1:7947',
    '--advertise-addr=192.0.2.1',
    '--advertise-remote-api manager.test:2377',
  ])
    assert.equal(isChosen({ options, isGiven: false }), true, options);
  for (const ip of ['192.0.2.1', 'fd00::1']) {
    const options = addressOptions({ ip, isOwn: true, isGiven: false });
    assert.equal(isChosen({ options, isGiven: false }), false, options);
  }
});

test('[SET32] a public address may belong to a host whose own public address is unknown', () => {
  const overVpn = hostWith('own=10.0.0.1 lan', '10.0.0.1');
  assert.equal(mayBeTranslated(overVpn, '203.0.113.7'), true);
  assert.equal(mayBeTranslated(overVpn, '10.0.0.7'), false);
  assert.equal(mayBeTranslated(BEHIND_NAT, '203.0.113.7'), false);
  assert.equal(mayBeTranslated(hostWith('own=192.0.2.1 wan'), '203.0.113.7'), false);
});

test('[SET32] a lost login to another node leaves its port untested', async () => {
  const from = {
    ...hostWith(''),
    shell: () => Promise.reject(new ClientError('failed', 'closed')),
  };
  const { state, line } = await new Paths(true, assert.fail).tcp(from, undefined, {
    host: '192.0.2.1',
    port: 7947,
  });
  assert.equal(state, 'untested');
  assert.match(line, /could not be tested: closed$/);
});
