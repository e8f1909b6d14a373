import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Task } from '../../../../../shared/wire/gen/objects.ts';
import { ContainerSpec } from '../../../../../shared/wire/gen/specs.ts';
import { withDns } from './dns-settings.ts';
import { bridgeName, bridgesByCall } from '../../../../../shared/host/docker/network-settings.ts';
import { containerSettings } from '../settings.ts';

const TASK = Task.create({
  serviceAnnotations: { name: 'app' },
  networks: [
    { network: { id: 'front' }, addresses: ['10.0.1.5/24'] },
    { network: { id: 'back' }, addresses: ['10.0.2.6/24'] },
  ],
});

function created(api: number, meshBridges: readonly string[] = []) {
  const door = { subnet: '10.0.2.0/24', gateway: '10.0.2.1', needsAliases: false };
  const doors = new Map(meshBridges.map((name) => [name, door]));
  const host = { servers: [], directServers: [], search: [], options: [] };
  const plain = containerSettings(TASK, ContainerSpec.create(), [], api);
  const settings = withDns(plain, { task: TASK, doors, host });
  return settings.NetworkingConfig?.EndpointsConfig ?? {};
}

test('[DOC7] from API 1.44, the create call sets the MAC address on every network', () => {
  const macs = Object.entries(created(44)).map(([name, { MacAddress }]) => [name, MacAddress]);
  assert.deepEqual(macs, [
    ['skein-front', '02:42:0a:00:01:05'],
    ['skein-back', '02:42:0a:00:02:06'],
  ]);
  assert.deepEqual(bridgesByCall(TASK, 44).connect, []);
});

test('[DOC7] an older engine connects further networks after the create call', () => {
  assert.deepEqual(Object.keys(created(43)), ['skein-front']);
  assert.deepEqual(bridgesByCall(TASK, 43).connect.map(bridgeName), ['skein-back']);
});

test('[DOC7] the engine gets aliases only on networks whose DNS the mesh does not serve', () => {
  const endpoints = created(44, ['skein-back']);
  assert.ok(endpoints['skein-front']?.Aliases?.includes('app'));
  assert.deepEqual(endpoints['skein-back']?.Aliases, []);
});
