import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HostTasks, TaskChanges } from '../../../shared/model/networks/host-tasks.ts';
import { NetworkMachine } from '../../../shared/wire/gen/routes.ts';
import { TunnelRoutes } from './tunnel-routes.ts';

const machine = (address: string, ...containers: readonly string[][]): NetworkMachine =>
  NetworkMachine.create({
    address,
    tasks: containers.map((addresses, at) => ({
      id: `${address}.${at}`,
      places: [{ networkId: 'n', addresses, names: ['web'] }],
    })),
  });

function setUp() {
  const routes = new TunnelRoutes();
  const host = new HostTasks(machine(''));
  const receive = (next: NetworkMachine): void => {
    const changes = new TaskChanges();
    host.merge(next, changes);
    for (const entry of changes.removed) routes.set(entry, false);
    for (const entry of changes.added) routes.set(entry, true);
  };
  return { routes, receive };
}

test("[TUN2] the kernel's tunnel entries are updated for new, moved and removed addresses", () => {
  const { routes, receive } = setUp();
  receive(machine('192.0.2.1', ['10.0.1.5', 'fd00::5'], ['10.0.1.200']));
  assert.deepEqual(routes.takeCommands('tun'), {
    bridge: [
      'fdb replace 02:42:0a:00:01:05 dev tun dst 192.0.2.1 self permanent',
      'fdb replace 02:42:0a:00:01:c8 dev tun dst 192.0.2.1 self permanent',
    ],
    ip: [
      'neigh replace 10.0.1.5 lladdr 02:42:0a:00:01:05 dev tun nud permanent',
      'neigh replace fd00::5 lladdr 02:42:0a:00:01:05 dev tun nud permanent',
      'neigh replace 10.0.1.200 lladdr 02:42:0a:00:01:c8 dev tun nud permanent',
    ],
  });
  receive(machine('192.0.2.2', ['10.0.1.5', 'fd00::5']));
  assert.deepEqual(routes.takeCommands('tun'), {
    bridge: [
      'fdb del 02:42:0a:00:01:c8 dev tun dst 192.0.2.1 self',
      'fdb replace 02:42:0a:00:01:05 dev tun dst 192.0.2.2 self permanent',
    ],
    ip: ['neigh del 10.0.1.200 dev tun'],
  });
  receive(machine('192.0.2.2', ['10.0.1.5', 'fd00::5']));
  assert.deepEqual(routes.takeCommands('tun'), { bridge: [], ip: [] });
});

test('[TUN5] a restored table adds missing entries, and neither replaces nor deletes any', () => {
  const { routes, receive } = setUp();
  receive(machine('192.0.2.1', ['10.0.1.5'], ['10.0.1.7']));
  const [five, six] = ['02:42:0a:00:01:05', '02:42:0a:00:01:06'];
  routes.compareWith({
    machines: new Map([five, six].map((mac) => [mac, '192.0.2.2'])),
    containers: new Map(Object.entries({ '10.0.1.5': five, '10.0.1.6': six })),
  });
  assert.deepEqual(routes.takeCommands('tun', true), {
    bridge: ['fdb replace 02:42:0a:00:01:07 dev tun dst 192.0.2.1 self permanent'],
    ip: ['neigh replace 10.0.1.7 lladdr 02:42:0a:00:01:07 dev tun nud permanent'],
  });
});
