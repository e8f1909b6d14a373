/** On which addresses a node serves the ports of its own tasks when it has no current routes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PortSource } from '../../../lanes/mesh.ts';
import {
  NO_PORT_OPTIONS,
  portOptionsOf,
  portOptionsText,
} from '../../../model/networks/port-options.ts';
import { RouteChanges } from '../../../wire/gen/routes.ts';
import { Backends } from './backends.ts';

/** A node with one task of port 9090 for each label. */
function nodeWith(source: PortSource, ...labels: readonly string[]): Backends {
  const backends = new Backends(() => 'me');
  backends.source = source;
  for (const [at, label] of labels.entries()) {
    const config = { publishedPort: 9090, protocol: 0 } as const;
    const options = portOptionsOf({ 'com.skein.port.9090/tcp': label }, config);
    const port = { target: 80, protocol: 0, host: '127.0.0.1', port: 1, published: 9090, options };
    backends.open({ taskId: `t${at}`, serviceId: 's', ports: [port] });
  }
  return backends;
}

const served = (backends: Backends): readonly string[] =>
  backends.ports().map((port) => `${port.published} ${portOptionsText(port)}`.trim());

test('[MSH62] without routes only loopback ports are served, with their options', () => {
  const label = 'address=127.0.0.1 proxy-protocol hold=30s';
  assert.deepEqual(served(nodeWith('routes', label)), [`9090 ${label}`]);
  assert.deepEqual(served(nodeWith('routes', '')), []);
  assert.deepEqual(served(nodeWith('routes', 'address=192.0.2.1')), []);
});

test('[MSH63] under managers without routes the narrowest label of the tasks applies', () => {
  assert.deepEqual(served(nodeWith('both', 'proxy-protocol')), ['9090 proxy-protocol']);
  assert.deepEqual(served(nodeWith('both', 'address=127.0.0.1', '')), ['9090 address=127.0.0.1']);
  assert.deepEqual(served(nodeWith('both', 'address=192.0.2.1', 'address=0.0.0.0')), [
    '9090 address=192.0.2.1',
  ]);
  assert.deepEqual(served(nodeWith('both', 'address=::1', 'address=192.0.2.1')), [
    '9090 address=::1',
  ]);
  assert.deepEqual(served(nodeWith('both', 'address=192.0.2.1', 'address=192.0.2.2')), []);
});

test('[MSH63] the last routes restrict a port whose task is older than its address', () => {
  const services = [
    { id: 's', ports: [{ published: 9090, target: 80, address: '127.0.0.1' }] },
    { id: 'elsewhere', ports: [{ published: 8080, target: 80 }] },
  ];
  const of = (source: PortSource): readonly string[] => {
    const backends = nodeWith(source, '');
    backends.routes.merge(RouteChanges.create({ complete: true, services }));
    return served(backends).toSorted();
  };
  assert.deepEqual(of('routes'), ['8080', '9090 address=127.0.0.1']);
  assert.deepEqual(of('both'), ['8080', '9090 address=127.0.0.1']);
  assert.deepEqual(of('tasks'), ['9090 address=127.0.0.1']);
});

test('[MSH11] a mistake in a label does not widen the port', () => {
  for (const label of ['address=127.0.0.1 hold=soon', 'address=localhost', 'address=']) {
    assert.deepEqual(served(nodeWith('tasks', label)), ['9090 address=127.0.0.1'], label);
  }
});

test('[MSH11] a label can name several addresses, and a wildcard among them never widens the port', () => {
  const config = { publishedPort: 9090, protocol: 0 } as const;
  const textOf = (label: string): string =>
    portOptionsText(portOptionsOf({ 'com.skein.port.9090/tcp': label }, config));
  assert.equal(textOf('address=127.0.0.1 address=::1'), 'address=127.0.0.1 address=::1');
  assert.equal(textOf('address=0.0.0.0 address=::1 address=::1'), 'address=::1');
});

test('[VIP15] a starting task is a backend only while no task is known to be healthy', () => {
  const backends = new Backends(() => 'me');
  const options = NO_PORT_OPTIONS;
  const ports = [{ target: 80, protocol: 0, host: '10.0.0.5', port: 80, published: 9090, options }];
  backends.open({ taskId: 'new', serviceId: 's', ports: [], startingPorts: ports });
  const keysWith = (starting: boolean) => {
    const tasks = [{ nodeId: 'far', count: 1 }];
    const services = [{ id: 's', ports: [{ published: 9090, target: 80 }], tasks, starting }];
    const nodes = [{ id: 'far', peer: '192.0.2.2:7947' }];
    backends.routes.merge(RouteChanges.create({ complete: true, services, nodes }));
    const port = backends.ports()[0] ?? assert.fail('the port is not served');
    return {
      here: backends.here(port).map(({ key }) => key),
      everywhere: backends.everywhere(port).map(({ key }) => key),
      unused: backends.unusedStartingTasks(),
    };
  };
  assert.deepEqual(keysWith(false), { here: [], everywhere: ['far'], unused: ['new'] });
  assert.deepEqual(keysWith(true), { here: ['new'], everywhere: ['new', 'far'], unused: [] });
  backends.open({ taskId: 'ready', serviceId: 's', ports });
  assert.deepEqual(keysWith(true), { here: ['ready'], everywhere: ['ready'], unused: [] });
});
