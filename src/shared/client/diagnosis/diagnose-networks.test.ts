/** What lists say of ports that nobody serves, and of names that do not lead everywhere. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Network, NetworkAttachment, Node, Service, Task } from '../../wire/gen/objects.ts';
import { NodePorts } from '../../wire/gen/routes.ts';
import { NodeStatusState, TaskState } from '../../wire/gen/types.ts';
import type { TaskRow } from '../lists.ts';
import { diagnosePorts, PortMesh, servedPortTexts } from './published-ports.ts';
import { diagnoseReach } from './diagnose.ts';

const ports = [{ targetPort: 80, publishedPort: 8080 }];
const web = Service.create({
  id: 'web',
  spec: { annotations: { name: 'web' }, endpoint: { ports } },
});

const node = (id: string, plugins: readonly { type: string; name: string }[]): Node =>
  Node.create({
    id,
    status: { state: NodeStatusState.READY, addr: '192.0.2.1' },
    description: { engine: { plugins } },
  });

const ours = (id: string, host: string): Node =>
  node(id, [
    { type: 'Mesh', name: '7947' },
    { type: 'Host', name: host },
    { type: 'Runtime', name: 'docker' },
  ]);

const printed = (error: string): NodePorts[] => [
  NodePorts.create({ nodeId: 'a', ports: [{ port: 8080, error }] }),
];

const textOf = (mesh: PortMesh): string => servedPortTexts(web, mesh).join();

test('a port is shown as served where a node answers, or an engine that has tasks of it', () => {
  const stock = node('stock', [{ type: 'Network', name: 'overlay' }]);
  assert.equal(textOf(new PortMesh([ours('a', 'x')], printed(''))), '*:8080->80/tcp');
  const failing = printed('in use on this host');
  const why = '*:8080->80/tcp (not served: in use on this host)';
  assert.equal(textOf(new PortMesh([ours('a', 'x')], failing)), why);
  const both = [ours('a', 'x'), stock];
  assert.equal(textOf(new PortMesh(both, failing, new Set())), why);
  assert.equal(textOf(new PortMesh(both, failing, new Set(['web']))), '*:8080->80/tcp');
});

test('[PRB17] a port is not served on a host where every node fails to listen', () => {
  const reported = [
    ...printed('in use'),
    NodePorts.create({ nodeId: 'b', ports: [{ port: 8080 }] }),
  ];
  const beside = (...others: Node[]) => new PortMesh([ours('a', 'x'), ...others], reported);
  const apart = beside(ours('b', 'y'));
  assert.deepEqual(
    diagnosePorts(web, apart).map(({ code, message }) => [code, message]),
    [['port-not-served', 'port *:8080->80/tcp (not served on a: in use)']],
  );
  assert.deepEqual(diagnosePorts(web, beside(ours('b', 'x'))), []);
  assert.deepEqual(diagnosePorts(web, beside(node('b', [{ type: 'Mesh', name: '7947' }]))), []);
  assert.deepEqual(diagnosePorts(web, beside(ours('b', 'y'), ours('unreported', 'x'))), []);
  const labels = { 'com.skein.port.8080/tcp': 'address=192.0.2.2' };
  const bound = Service.create({ spec: { annotations: { labels }, endpoint: { ports } } });
  assert.deepEqual(diagnosePorts(bound, apart), []);
});

const onNetwork = (options: Record<string, string>): Task['networks'] => {
  const network = Network.create({ id: 'n', spec: { driverConfig: { options } } });
  return [NetworkAttachment.create({ network, addresses: ['10.0.1.2/24'] })];
};

const notesOf = (nodes: readonly Node[], options = {}): string => {
  const running = Task.create({ serviceId: 'web', status: { state: TaskState.RUNNING } });
  const task = { ...running, networks: onNetwork(options) };
  const rows = nodes.map((where): TaskRow => ({ node: where, task }));
  return diagnoseReach(web, rows, new PortMesh([], printed('')))
    .map(({ message }) => `${message}\n`)
    .join('');
};

test('service ps names the nodes that a network does not reach', () => {
  const reached = (id: string, host: string): Node => {
    const { plugins = [] } = ours(id, host).description?.engine ?? {};
    return node(id, [...plugins, { type: 'Tunnel', name: 'vxlan' }]);
  };
  const stock = node('stock', [{ type: 'Network', name: 'overlay' }]);
  const pair = [reached('a', 'x'), reached('b', 'y')];
  assert.equal(notesOf([ours('a', 'x'), ours('b', 'x')]), '', 'on one machine');
  assert.equal(notesOf(pair), '');
  assert.match(
    notesOf([reached('a', 'x'), ours('b', 'y')]),
    /: the networks on b do not extend to other hosts, which needs .* an IPv4 address\n$/,
  );
  assert.match(
    notesOf([...pair, stock]),
    /: Docker Engine nodes \(stock\) share networks only with each other\n$/,
  );
  assert.match(notesOf(pair, { encrypted: '' }), /WireGuard is not available on a, b/);
  const key = { type: 'WireGuardKey', name: Buffer.alloc(32).toString('base64') };
  const withKeys = pair.map(({ id, description }) =>
    node(id, [...(description?.engine?.plugins ?? []), key]),
  );
  assert.equal(notesOf(withKeys, { encrypted: '' }), '');
});
