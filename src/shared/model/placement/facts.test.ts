/** Tests how stored nodes and tasks become the inputs of placement. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HOST_FILTERS } from './host-filters.ts';
import type { Init } from '../../wire/runtime.ts';
import { Node, Task } from '../../wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../wire/gen/specs.ts';
import {
  MountType,
  NodeStatusState,
  PortConfigProtocol,
  PortConfigPublishMode,
  type GenericResource,
  type Mount,
} from '../../wire/gen/types.ts';
import { claimsOf, genericResources, nodeFacts, profileOf } from './facts.ts';
import { isAvailable } from '../nodes/node-status.ts';

const named = (kind: string, value: string): GenericResource => ({
  resource: { case: 'namedResourceSpec', value: { kind, value } },
});
const discrete = (kind: string, value: number): GenericResource => ({
  resource: { case: 'discreteResourceSpec', value: { kind, value } },
});

const volume = (name: string): Init<Mount> => ({
  type: MountType.VOLUME,
  volumeOptions: { driverConfig: { name } },
});

test('a node takes new tasks only while READY and ACTIVE', () => {
  for (const state of Object.values(NodeStatusState)) {
    for (const availability of Object.values(NodeSpecAvailability)) {
      const node = Node.create({ id: 'n', status: { state }, spec: { availability } });
      const want = state === NodeStatusState.READY && availability === NodeSpecAvailability.ACTIVE;
      assert.equal(isAvailable(node), want);
      assert.equal(nodeFacts(node).available, want);
    }
  }
});

test('a node without a description has no resources, plugins or platform', () => {
  const facts = nodeFacts(Node.create({ id: 'n' }));
  assert.deepEqual(
    { ...facts, subject: facts.subject.id },
    {
      subject: 'n',
      available: false,
      hasPlatform: false,
      nanoCpus: 0,
      memoryBytes: 0,
      generic: [],
      plugins: undefined,
    },
  );
});

test("a node's description gives its resources, platform and plugins", () => {
  const generic = [named('gpu', 'a'), discrete('ssd', 2), named('gpu', 'b')];
  const facts = nodeFacts(
    Node.create({
      id: 'n',
      description: {
        platform: { os: 'linux', architecture: 'amd64' },
        resources: { nanoCpus: 2e9, memoryBytes: 5, generic },
        engine: { plugins: [{ type: 'Log', name: 'gelf' }] },
      },
    }),
  );
  assert.equal(facts.hasPlatform, true);
  assert.equal(facts.subject.os, 'linux');
  assert.deepEqual([facts.nanoCpus, facts.memoryBytes], [2e9, 5]);
  assert.deepEqual(facts.generic, [
    { kind: 'gpu', names: ['a', 'b'], count: 0 },
    { kind: 'ssd', names: [], count: 2 },
  ]);
  assert.deepEqual(facts.plugins, [{ type: 'Log', name: 'gelf' }]);
});

test("claimed generic resources convert to the task's format and back", () => {
  const resources = [named('gpu', 'a'), named('gpu', 'b'), discrete('ssd', 2)];
  assert.deepEqual(genericResources(claimsOf(resources)), resources);
  assert.deepEqual(genericResources([]), []);
});

test('a task with an empty spec requires nothing', () => {
  assert.deepEqual(profileOf(Task.create({ id: 't' })), {
    constraints: [],
    platforms: [],
    nanoCpus: 0,
    memoryBytes: 0,
    generic: [],
    preferences: [],
    replicasMax: 0,
    hostPorts: [],
    plugins: [],
    runtime: '',
  });
});

test("a task's requirements come from its spec, endpoint, networks and service label", () => {
  const task = Task.create({
    id: 't',
    serviceAnnotations: { labels: { 'com.skein.runtime': 'process' } },
    spec: {
      runtime: {
        case: 'container',
        value: { mounts: [volume('nfs'), volume('local'), { type: MountType.BIND }] },
      },
      resources: {
        limits: { nanoCpus: 9 },
        reservations: { nanoCpus: 1, memoryBytes: 2, generic: [discrete('gpu', 3)] },
      },
      placement: {
        constraints: ['node.id==x'],
        preferences: [
          { preference: { case: 'spread', value: { spreadDescriptor: 'node.labels.a' } } },
          {},
        ],
        platforms: [{ os: 'linux' }],
        maxReplicas: 4,
      },
      logDriver: { name: 'gelf' },
    },
    networks: [{ network: { driverState: { name: 'overlay' } } }, {}],
    endpoint: {
      ports: [
        { publishedPort: 80, publishMode: PortConfigPublishMode.HOST },
        {
          publishedPort: 53,
          publishMode: PortConfigPublishMode.HOST,
          protocol: PortConfigProtocol.UDP,
        },
        { publishedPort: 0, publishMode: PortConfigPublishMode.HOST },
        { publishedPort: 443, publishMode: PortConfigPublishMode.INGRESS },
      ],
    },
  });
  assert.deepEqual(profileOf(task), {
    constraints: ['node.id==x'],
    platforms: [{ os: 'linux', architecture: '' }],
    nanoCpus: 1,
    memoryBytes: 2,
    generic: [{ kind: 'gpu', count: 3 }],
    preferences: ['node.labels.a'],
    replicasMax: 4,
    hostPorts: [80, 65_589],
    plugins: [
      { type: 'Volume', name: 'nfs' },
      { type: 'Network', name: 'overlay' },
      { type: 'Log', name: 'gelf' },
    ],
    runtime: 'process',
  });
});

test('a log driver that is no plugin adds no requirement', () => {
  for (const name of ['', 'none']) {
    assert.deepEqual(profileOf(Task.create({ spec: { logDriver: { name } } })).plugins, []);
  }
});

const fits = (label: string, plugins: readonly { type: string; name: string }[]): boolean => {
  const serviceAnnotations = { labels: { 'com.skein.port.80/tcp': label } };
  const profile = profileOf(Task.create({ serviceAnnotations }));
  const facts = nodeFacts(Node.create({ description: { engine: { plugins } } }));
  return HOST_FILTERS.every(({ passes }) => passes(facts, profile));
};

test('[PL86] a task whose port has an address fits no Docker Engine', () => {
  const engine = [{ type: 'Network', name: 'overlay' }];
  assert.equal(fits('address=127.0.0.1', engine), false);
  assert.equal(fits('address=10.0.0.1 balance=local', engine), false);
  assert.equal(fits('address=0.0.0.0 balance=local', engine), true);
  assert.equal(fits('address=127.0.0.1', [{ type: 'Runtime', name: 'process' }]), true);
});
