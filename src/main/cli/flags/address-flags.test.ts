import assert from 'node:assert/strict';
import { test } from 'node:test';
import { publicAddresses } from '../../../shared/model/networks/public-addresses.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { publicAddressPlugins } from '../../network/mesh/host-addresses.ts';
import { advertiseAddrOf, publicAddrChange } from './address-flags.ts';

const INTERFACES = {
  docker0: [{ address: '192.0.2.99' }],
  eth0: ['10.0.0.1', '192.0.2.1', '192.0.2.2', 'fd00::1', '2001:db8::7', '2001:db8::1'].map(
    (address) => ({ address }),
  ),
};
const TEMPORARY = '20010db8000000000000000000000007 02 40 00 01     eth0\n';

function found(listener: string, flags: readonly string[] = [], mesh = '10.0.0.1:7947'): string {
  const plugins = [
    { type: FACTS.mesh, name: mesh },
    ...publicAddressPlugins([listener], INTERFACES, TEMPORARY),
  ];
  const labels = flags.reduce((before, text) => publicAddrChange(text)(before), {});
  const node = Node.create({
    spec: { annotations: { labels } },
    description: { engine: { plugins } },
  });
  return Object.values(publicAddresses(node)).flat().join(' ');
}

test("a node's public addresses are lasting ones on which it serves clients", () => {
  assert.equal(found('::'), '192.0.2.1 2001:db8::1');
  assert.equal(found('0.0.0.0'), '192.0.2.1');
  assert.equal(found('192.0.2.2'), '192.0.2.2');
  assert.equal(found('10.0.0.1'), '');
  assert.equal(found('10.0.0.1', [], '203.0.113.1:7947'), '203.0.113.1');
});

test('--public-addr replaces the detected public addresses until it is set to auto', () => {
  assert.equal(found('::', ['2001:DB8:0::5, 10.1.1.1']), '10.1.1.1 2001:db8::5');
  assert.equal(found('::', ['none']), '');
  assert.equal(found('::', ['none', 'auto']), found('::'));
});

test('the address flags take only IP addresses', () => {
  for (const text of [
    '',
    'eth0',
    '0.0.0.0',
    '::',
    '10.0.0.1:2377',
    '10.0.0.0/8',
    'fe80::1%eth0',
    '10.0.0.1,',
  ]) {
    assert.throws(() => advertiseAddrOf(text), /expected an IP address/, text);
    assert.throws(() => publicAddrChange(text), /expected auto, none/, text);
  }
});
