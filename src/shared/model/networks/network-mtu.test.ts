import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Network, Node } from '../../wire/gen/objects.ts';
import { NetworkSpec } from '../../wire/gen/specs.ts';
import { bridgeMtu, chooseMtu, CHOSEN_MTU_OPTION, MTU_OPTION } from './network-mtu.ts';
import { FACTS } from '../nodes/facts.ts';

const nodes = (...mtus: readonly string[]): Node[] =>
  mtus.map((name) =>
    Node.create({ description: { engine: { plugins: [{ type: FACTS.hostMtu, name }] } } }),
  );
const spec = (options: Record<string, string> = {}, ipv6Enabled = false): NetworkSpec =>
  NetworkSpec.create({ driverConfig: { options }, ipv6Enabled });

test('a network gets the largest MTU that fits every worker', () => {
  assert.equal(chooseMtu(spec(), nodes('1500', '9000')), 1450);
  assert.equal(chooseMtu(spec({ encrypted: '' }), nodes('1500')), 1370);
  assert.equal(chooseMtu(spec(), [...nodes('1500', '1400', 'many'), Node.create({})]), 1350);
  assert.equal(chooseMtu(spec({ [MTU_OPTION]: '1200' }), nodes('1400')), 1200);
  assert.equal(chooseMtu(spec({ [MTU_OPTION]: '1500' }), nodes('1400')), 1350);
  assert.equal(chooseMtu(spec(), nodes('68')), 576);
  assert.equal(chooseMtu(spec({}, true), nodes('1280')), 1280);
  assert.equal(chooseMtu(spec(), [Node.create({})]), undefined);
});

test('an MTU option that no interface can have is ignored', () => {
  for (const text of ['67', '-1', '1200.5', 'large']) {
    assert.equal(chooseMtu(spec({ [MTU_OPTION]: text }), nodes('1500')), 1450);
  }
});

test('every host uses the chosen MTU; a network without one keeps that of older versions', () => {
  const chosen = Network.create({ driverState: { options: { [CHOSEN_MTU_OPTION]: '1350' } } });
  assert.deepEqual(bridgeMtu(chosen, 1500), { mtu: 1350, fitting: 1450 });
  assert.deepEqual(bridgeMtu(chosen, 1380), { mtu: 1350, fitting: 1330 });
  assert.deepEqual(bridgeMtu(Network.create({}), 1400), { mtu: 1350, fitting: 1350 });
  const encrypted = Network.create({ spec: spec({ encrypted: '' }) });
  assert.deepEqual(bridgeMtu(encrypted, 1500), { mtu: 1450, fitting: 1370 });
});
