import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PEER } from '../../../../shared/host/peers/peer-limits.ts';
import { DEFAULTS_LABEL } from '../../../../shared/model/compose-defaults.ts';
import { outageMessage } from '../../../../shared/model/nodes/engine-outage.ts';
import { NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { NodeStatusState, UpdateConfigUpdateOrder } from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { Fleet } from './testing/fleet.ts';

const { READY, DOWN } = NodeStatusState;
const HUNG = outageMessage({ reason: 'no response', isLost: true });

const setStatus = (fleet: Fleet, state: NodeStatusState, message: string): Promise<void> =>
  fleet.write((tx) => {
    const node = tx.nodes.get('n1') ?? assert.fail();
    tx.nodes.update({ ...node, status: { ...node.status, state, message } });
  });

/**
 * Runs a single-replica service whose container keeps running on n1, while n1 has been down for a
 * minute with this status message.
 */
async function afterOutage(message: string, spec: Init<ServiceSpec> = {}) {
  const fleet = new Fleet();
  const container = { runs: true, answerMs: 0 };
  fleet.runsContainer = (_node, _container, timeoutMs) =>
    Promise.resolve(container.runs && container.answerMs <= timeoutMs);
  await fleet.pass(100);
  fleet.begin();
  const mode = { case: 'replicated', value: { replicas: 1n } } as const;
  void fleet.apply('a', {
    mode,
    annotations: { labels: { [DEFAULTS_LABEL]: 'compose' } },
    ...spec,
  });
  await fleet.pass(20_000);
  await fleet.write((tx) => {
    const value = { containerId: 'c', pid: 7, exitCode: 0 };
    const runtimeStatus = { case: 'container', value } as const;
    for (const row of tx.tasks.byNode('n1'))
      tx.tasks.patch(row.id, { status: { ...row.status(), runtimeStatus } });
  });
  await setStatus(fleet, DOWN, message);
  await fleet.pass(60_000);
  return { fleet, container };
}

for (const message of [NODE_MESSAGE.lost, HUNG]) {
  test(`[LIVE12] a service's only task on a down node is not replaced until its container has ended, also under a new leader and when the node becomes slow (${message})`, async () => {
    const { fleet, container } = await afterOutage(message);
    fleet.begin();
    await fleet.pass(60_000);
    assert.equal(fleet.created, 1);
    container.answerMs = PEER.answerMs;
    await fleet.pass(20_000);
    assert.equal(fleet.created, 1);
    container.runs = false;
    await fleet.pass(5000);
    assert.deepEqual([fleet.created, fleet.running()], [2, 1]);
  });
}

test("[LIVE12] a service's only task is kept when its down node returns, but is replaced when the node is drained", async () => {
  const { fleet } = await afterOutage(HUNG);
  await setStatus(fleet, READY, '');
  await fleet.pass(5000);
  assert.deepEqual([fleet.created, fleet.running()], [1, 1]);
  await setStatus(fleet, DOWN, HUNG);
  fleet.setNode('n1', DOWN, NodeSpecAvailability.DRAIN);
  await fleet.pass(5000);
  assert.deepEqual([fleet.created, fleet.running()], [2, 1]);
});

test('[LIVE12] a container that outlives its node does not delay its replacement if the service has replicas, starts first or has Swarm defaults, or if the disk has failed', async () => {
  const cases: readonly (readonly [string, Init<ServiceSpec>, number])[] = [
    [HUNG, { update: { order: UpdateConfigUpdateOrder.START_FIRST } }, 1],
    [HUNG, { mode: { case: 'replicated', value: { replicas: 2n } } }, 2],
    [HUNG, { annotations: {} }, 1],
    [outageMessage({ reason: 'read-only', isLost: true, isDisk: true }), {}, 1],
  ];
  for (const [message, spec, replicas] of cases) {
    const { fleet } = await afterOutage(message, spec);
    assert.deepEqual([fleet.created, fleet.running()], [replicas + 1, replicas]);
  }
});
