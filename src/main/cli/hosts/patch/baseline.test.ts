import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DnsHost } from '../../../../shared/wire/gen/dns.ts';
import { EndpointCondition, type ServiceCondition } from '../../../../shared/wire/gen/problems.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { baselineOf, drainObstacle, whyWorse } from './baseline.ts';
import { progressIn, progressText } from './progress.ts';
import type { State } from './state.ts';
import { World } from './testing/world.ts';

const DUE = { isDue: true };
const newWorld = (): World => new World({ servers: [DUE, DUE, DUE], volumes: [{ home: 0 }] });

const withConditions = (state: State, change: Partial<ServiceCondition>): State => ({
  ...state,
  conditions: state.conditions.map((each) => ({ ...each, ...change })),
});

const recordsOf = (...addresses: readonly string[]) => [
  DnsHost.create({ host: 'shop.test', status: 'ok', addresses }),
];

test('[PAT5] ports, routes and DNS records must return, but not what was stopped or scaled down since', () => {
  const ports = [{ nodeId: 's1', port: 443, kind: 'routes' } as const];
  const state = { ...newWorld().state(), ports, dnsHosts: recordsOf('a', 'b') };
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
  const world = newWorld();
  const baseline = baselineOf(world.state());
  const obstacle = (state: State, isPatient: boolean) =>
    drainObstacle(
      { node: state.nodes[0] ?? assert.fail(), baseline, failedBefore: new Set(), isPatient },
      state,
    );
  assert.match(obstacle(world.state(), true)?.why ?? '', /has not stopped/);
  world.fault = 'start';
  world.server('s0').availability = NodeSpecAvailability.DRAIN;
  world.advance(10_000);
  assert.equal(obstacle(world.state(), false)?.isFinal, true);
  const oneStack = withConditions(world.state(), { stack: 'shop' });
  assert.equal(obstacle(oneStack, true)?.isFinal, false);
  assert.equal(obstacle(oneStack, false), undefined);
});
