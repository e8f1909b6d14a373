import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { Node, Task } from '../../wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../wire/gen/specs.ts';
import { NodeRole, NodeStatusState } from '../../wire/gen/types.ts';
import type { Init } from '../../wire/runtime.ts';
import { placementCause } from './diagnose-placement.ts';
import { skeinCommand } from './diagnosis.ts';

const node = (hostname: string, more: Init<Node> = {}): Node =>
  Node.create({
    id: `id-${hostname}`,
    status: { state: NodeStatusState.READY },
    description: { hostname },
    ...more,
  });

const withPlugin = (hostname: string, type: string, name: string): Node =>
  node(hostname, { description: { hostname, engine: { plugins: [{ type, name }] } } });

const DRAINED = { spec: { availability: NodeSpecAvailability.DRAIN } };
const PAUSED = { spec: { availability: NodeSpecAvailability.PAUSE } };
const DOWN = { status: { state: NodeStatusState.DOWN } };

function cause(nodes: readonly Node[], task: Init<Task>): readonly string[] {
  const named = Task.create({ serviceAnnotations: { name: 'web' }, ...task });
  const { code, detail, command } = placementCause(named, nodes);
  return [code, detail, command];
}

const constrained = (...constraints: string[]): Init<Task> => ({
  spec: { placement: { constraints } },
});

test('only the constraint that no node satisfies is named', () => {
  const nodes = [node('a'), node('b')];
  assert.deepEqual(cause(nodes, constrained('node.role==worker', 'node.labels.pci == yes')), [
    'constraint-unmet',
    'no node satisfies the constraint node.labels.pci==yes',
    'skein node update --label-add pci=yes NODE',
  ]);
  assert.deepEqual(cause(nodes, constrained('node.role==worker', 'node.hostname == $x')).slice(1), [
    'no node satisfies the constraint node.hostname==$x',
    "skein service update --constraint-rm 'node.hostname == $x' web",
  ]);
  assert.equal(
    cause(nodes, constrained('node.hostname==a', 'node.hostname==b'))[1],
    'no node satisfies the constraints node.hostname==a, node.hostname==b together',
  );
});

test('nodes that fit but take no tasks are named with their state', () => {
  const manager = node('m', { role: NodeRole.MANAGER, ...DRAINED });
  assert.deepEqual(cause([manager, node('w')], constrained('node.role==manager')), [
    'node-drained',
    'the only eligible node, m, is drained',
    'skein node update --availability active m',
  ]);
  const down = ['c', 'd', 'e', 'f', 'g'].map((name) => node(name, DOWN));
  assert.deepEqual(cause([...down, node('b', PAUSED)], {}).slice(0, 2), [
    'node-paused',
    'of the eligible nodes, b is paused; c, d, e and 2 more are down',
  ]);
  assert.equal(cause([node('a', DOWN), node('b')], { nodeId: 'id-a' })[0], 'node-down');
  assert.equal(cause([manager, node('w')], {})[0], 'no-suitable-node', 'another node fits');
});

test('the drain of an unfinished patch is ended by the patch', () => {
  const spec = { ...DRAINED.spec, annotations: { labels: { 'com.skein.patching': 'then' } } };
  assert.equal(cause([node('a', { spec })], {})[2], 'skein cluster patch');
});

test('a command names a node by ID if its host name is ambiguous or looks like a flag', () => {
  const twins = [node('a', DRAINED), node('a', { id: 'other', ...DOWN })];
  assert.match(cause(twins, {})[2] ?? '', / id-a$/);
  assert.match(cause([node('--help', DRAINED)], {})[2] ?? '', / id---help$/);
});

test('a missing driver is named, and the network that needs it', () => {
  const nodes = [withPlugin('w', 'Network', 'host'), node('m', DRAINED)];
  const network = {
    spec: { annotations: { name: 'shop_default' } },
    driverState: { name: 'overlay' },
  };
  const [code, detail] = cause(nodes, { networks: [{ network }] });
  assert.equal(code, 'network-driver-missing');
  assert.match(
    detail ?? '',
    /^network shop_default needs the overlay driver, which w does not have/,
  );
  const logging = { spec: { logDriver: { name: 'loki' } } };
  assert.deepEqual(cause([withPlugin('w', 'Log', 'json-file')], logging).slice(0, 2), [
    'plugin-missing',
    'the task needs the log driver loki, which w does not have',
  ]);
});

test('the code of a pending task follows the scheduler’s error if no more specific cause applies', () => {
  for (const [err, code] of [
    ['no suitable node (insufficient resources on 1 node)', 'insufficient-resources'],
    ['no suitable node (host-mode port already in use on 1 node)', 'host-port-in-use'],
    ['no suitable node (unsupported platform on 1 node)', 'no-suitable-node'],
  ] as const) {
    assert.deepEqual(cause([node('a')], { status: { err } }).slice(0, 2), [code, '']);
  }
  assert.equal(
    cause([withPlugin('m', 'Runtime', 'none')], {})[1],
    'the only eligible nodes have no executor: m',
  );
});

test('a shell reads the words of a command back unchanged', () => {
  const words = [
    '',
    'a b',
    "it's",
    '$(echo x)',
    '`echo x`',
    '*',
    '~',
    'a;b',
    'a\nb',
    '"',
    '\\',
    '#',
    '=a',
  ];
  const script = `skein() { printf '%s\\0' "$@"; }; ${skeinCommand(...words)}`;
  const printed = execFileSync('sh', ['-c', script], { encoding: 'utf8' });
  assert.deepEqual(printed.split('\0').slice(0, -1), words);
});

test('[PRB151] a task that waits for its volume does not advise to activate the drained node', () => {
  const status = { err: 'waiting for volume www, which is on node a (drained)' };
  assert.deepEqual(
    cause([node('a', DRAINED), node('b')], { ...constrained('node.hostname==a'), status }),
    ['node-drained', '', 'skein node ls'],
  );
});
