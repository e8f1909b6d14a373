import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NODE_MESSAGE } from '../../../shared/model/nodes/node-status.ts';
import { PUBLIC_ADDRESS_LABEL } from '../../../shared/model/networks/public-addresses.ts';
import type { DnsNodeFailures } from '../../../shared/wire/gen/dns.ts';
import { EntryNode } from '../../../shared/wire/gen/edge.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import {
  healthOf,
  nextFailures,
  servedAddresses,
  targetsOf,
  wantedAddresses,
} from './core/targets.ts';

const { READY, DOWN, UNKNOWN, DISCONNECTED } = NodeStatusState;
const MINUTE = 60_000;
const OPEN = EntryNode.create({ listeners: [{ host: '0.0.0.0' }] });

const node = (state: NodeStatusState, message = '') => Node.create({ status: { state, message } });

test('[DNS2] an entry node is healthy, failed, excluded or unknown, according to its state and its listeners', () => {
  const drained = Node.create({
    ...node(DOWN),
    spec: { availability: NodeSpecAvailability.DRAIN },
  });
  assert.equal(healthOf(node(READY), OPEN), 'healthy');
  assert.equal(healthOf(node(DOWN), OPEN), 'failed');
  assert.equal(
    healthOf(node(READY), EntryNode.create({ listeners: [{}, { error: 'in use' }] })),
    'failed',
  );
  assert.equal(healthOf(drained, OPEN), 'excluded');
  assert.equal(healthOf(node(READY), EntryNode.create()), 'excluded');
  assert.equal(healthOf(node(READY), EntryNode.create({ guards: {} })), 'unknown');
  for (const each of [
    node(READY),
    node(UNKNOWN),
    node(DISCONNECTED),
    node(DOWN, NODE_MESSAGE.heldWithMost),
  ])
    assert.equal(healthOf(each, undefined), 'unknown');
});

test('[DNS2] only addresses that are known to serve are added, and those in use come first', () => {
  const labels = { [PUBLIC_ADDRESS_LABEL]: '192.0.2.1,2001:db8::1' };
  assert.deepEqual(servedAddresses(Node.create({ spec: { annotations: { labels } } }), OPEN), [
    '192.0.2.1',
  ]);
  assert.deepEqual(
    wantedAddresses({ stable: ['a'], recovering: ['b'], unknown: ['c', 'd'] }, ['d', 'e']),
    ['a', 'd'],
  );
  const stable = Array.from({ length: 30 }, (_, at) => `192.0.2.${10 + at}`);
  const wanted = wantedAddresses({ stable, recovering: [], unknown: [] }, ['192.0.2.39']);
  assert.deepEqual(wanted, [...stable.slice(0, 11), '192.0.2.39']);
});

test('[DNS5] each failure doubles the wait, and an hour of health clears them', () => {
  let failures: DnsNodeFailures | undefined;
  let nowMs = 1;
  const waits = Array.from({ length: 7 }, () => {
    for (const health of ['failed', 'unknown', 'failed', 'healthy'] as const)
      failures = nextFailures('n', failures, health, nowMs);
    const startMs = nowMs;
    while (
      targetsOf([{ health: 'healthy', addresses: ['a'], failures }], nowMs).stable.length === 0
    )
      nowMs += MINUTE;
    return (nowMs - startMs) / MINUTE;
  });
  assert.deepEqual(waits, [1, 2, 4, 8, 16, 30, 30]);
  assert.equal(nextFailures('n', failures, 'healthy', nowMs + 29 * MINUTE), failures);
  assert.equal(nextFailures('n', failures, 'healthy', nowMs + 30 * MINUTE), undefined);
});
