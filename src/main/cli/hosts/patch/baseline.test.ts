import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterStatus } from '../../../../shared/client/nodes/cluster-status.ts';
import { DnsHost } from '../../../../shared/wire/gen/dns.ts';
import { Node, Service, Task } from '../../../../shared/wire/gen/objects.ts';
import { StatusResponse } from '../../../../shared/wire/gen/operations.ts';
import { EndpointCondition, ServiceCondition } from '../../../../shared/wire/gen/problems.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../../../shared/wire/gen/types.ts';
import { baselineOf, drainObstacle, whyWorse } from './baseline.ts';
import { progressIn, progressText } from './progress.ts';
import type { State } from './state.ts';

const { RUNNING, PENDING, FAILED, SHUTDOWN } = TaskState;
const SERVICES = ['db', 'web'];

const taskOf = (serviceId: string, nodeId: string, state: TaskState, err = ''): Task =>
  Task.create({
    serviceId,
    nodeId,
    slot: 1,
    desiredState: state === FAILED ? SHUTDOWN : RUNNING,
    status: { state, err },
  });

/** Both services run on s0, and each has a stack of its own. */
const SERVING: State = {
  nodes: ['s0', 's1'].map((id) =>
    Node.create({ id, description: { hostname: id }, status: { state: NodeStatusState.READY } }),
  ),
  managers: clusterStatus(StatusResponse.create({ manager: {} })),
  ports: [],
  isUsed: () => true,
  services: SERVICES.map((id) => Service.create({ id })),
  conditions: SERVICES.map((name) =>
    ServiceCondition.create({ serviceId: name, name, stack: name, ready: 1, wanted: 1 }),
  ),
  tasks: SERVICES.map((name) => taskOf(name, 's0', RUNNING)),
  volumes: [],
  dnsHosts: [],
};

const withConditions = (state: State, change: Partial<ServiceCondition>): State => ({
  ...state,
  conditions: state.conditions.map((each) => ({ ...each, ...change })),
});

const recordsOf = (...addresses: readonly string[]) => [
  DnsHost.create({ host: 'shop.test', status: 'ok', addresses }),
];

test('[PAT5] ports, routes and DNS records must return, but not what was stopped or scaled down since', () => {
  const ports = [{ nodeId: 's1', port: 443, kind: 'routes' } as const];
  const state = { ...SERVING, ports, dnsHosts: recordsOf('a', 'b') };
  const progress = { restore: NodeSpecAvailability.PAUSE, baseline: baselineOf(state) };
  assert.deepEqual(progressIn(progressText('s0', progress), 's0'), progress);
  const why = (now: State, ...skipped: string[]): string =>
    whyWorse(progress.baseline, now, skipped) ?? '';
  assert.equal(why(state), '');
  assert.match(why({ ...state, ports: [] }), /s1 does not serve port 443/);
  assert.equal(why({ ...state, ports: [] }, 's1'), '');
  assert.match(why({ ...state, dnsHosts: recordsOf('a') }), /1 of 2 DNS records/);
  assert.match(why(withConditions(state, { ready: 0 })), /0 of 1 tasks ready/);
  assert.equal(why(withConditions(state, { ready: 0, wanted: 0 })), '');
  const endpoints = [EndpointCondition.create({ name: 'shop.test', state: 'fails' })];
  const failing = withConditions(state, { endpoints });
  assert.match(why(failing), /fails at shop.test/);
  assert.equal(whyWorse(baselineOf(failing), failing, []), undefined, 'it failed before');
});

test('[PAT6] a drain waits only briefly for a replacement whose stack has a task waiting for the server', () => {
  const baseline = baselineOf(SERVING);
  const obstacle = (state: State, isPatient: boolean) =>
    drainObstacle(
      {
        node: state.nodes[0] ?? assert.fail(),
        baseline,
        failedBefore: new Set(),
        kept: [],
        isPatient,
      },
      state,
    );
  assert.match(obstacle(SERVING, true)?.why ?? '', /has not stopped/);
  const tasks = [
    taskOf('db', '', PENDING, 'no suitable node'),
    ...Array.from({ length: 3 }, () => taskOf('web', 's1', FAILED)),
  ];
  const drained = { ...withConditions(SERVING, { ready: 0 }), tasks };
  assert.equal(obstacle(drained, false)?.isFinal, true);
  const oneStack = withConditions(drained, { stack: 'shop' });
  assert.equal(obstacle(oneStack, true)?.isFinal, false);
  assert.equal(obstacle(oneStack, false), undefined);
});
