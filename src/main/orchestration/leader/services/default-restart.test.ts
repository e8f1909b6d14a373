/**
 * Tests the default restart policy of Compose services without `restart`, with the real controllers
 * in virtual time.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TEST_SEED } from '../../../../../test/support/seed.ts';
import { Random } from '../../../../shared/kit/random.ts';
import { COMPOSE_DEFAULTS, DEFAULTS_LABEL } from '../../../../shared/model/compose-defaults.ts';
import {
  LISTENED_LABEL,
  RESTART_DEFAULT_LABEL,
  TRIED_ONCE,
} from '../../../../shared/model/services/default-restart.ts';
import { InspectPortsResponse } from '../../../../shared/wire/gen/routes.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  RestartPolicyRestartCondition,
  UpdateStatusUpdateState,
} from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { Fleet } from './testing/fleet.ts';

const { ACTIVE, DRAIN } = NodeSpecAvailability;
const { READY, DOWN } = NodeStatusState;
const { COMPLETED, ROLLBACK_PAUSED, ROLLBACK_COMPLETED } = UpdateStatusUpdateState;

const specWith = (task: Init<ServiceSpec>['task'] = {}, replicas = 1n): Init<ServiceSpec> => ({
  annotations: { labels: { [DEFAULTS_LABEL]: COMPOSE_DEFAULTS, [RESTART_DEFAULT_LABEL]: 'true' } },
  mode: { case: 'replicated', value: { replicas } },
  task: { restart: { condition: RestartPolicyRestartCondition.ON_FAILURE }, ...task },
});

async function deploy(fleet: Fleet, image: string, spec = specWith(), ms = 20_000): Promise<void> {
  void fleet.apply(image, spec);
  await fleet.pass(ms);
}

test('[MNG13] a finished task is not run again after drains, lost nodes, leader changes, or changes of placement or credentials', async () => {
  const fleet = new Fleet(TEST_SEED);
  const random = new Random(TEST_SEED);
  await deploy(fleet, 'done 100');
  await fleet.write((tx) => {
    const cluster = tx.clusters.get('cluster') ?? assert.fail();
    const orchestration = { ...cluster.spec.orchestration, taskHistoryRetentionLimit: 0 };
    tx.clusters.update({ ...cluster, spec: { ...cluster.spec, orchestration } });
  });
  const node = (): string => `n${1 + random.below(3)}`;
  const faults = [
    () => fleet.setNode(node(), READY, DRAIN),
    () => fleet.setNode(node(), DOWN, ACTIVE),
    () => fleet.setNode(node(), READY, ACTIVE),
    () => fleet.begin(),
    () => fleet.apply('done 100', specWith({ placement: { constraints: [`node.id==${node()}`] } })),
    () => {
      const value = { image: 'done 100', pullOptions: { registryAuth: node() } };
      return fleet.apply('', specWith({ runtime: { case: 'container', value } }));
    },
  ];
  for (let step = 0; step < 40; step += 1) {
    faults[random.below(faults.length)]?.();
    await fleet.pass(10_000);
  }
  await fleet.write((tx) => {
    for (const id of ['n1', 'n2', 'n3']) tx.nodes.remove(id);
  });
  fleet.addNode('n4');
  await deploy(fleet, 'done 100');
  assert.equal(fleet.created, 1, `seed ${TEST_SEED}\n${fleet.print()}`);
  await deploy(fleet, 'done 100', specWith({}, 2n));
  assert.equal(fleet.created, 2, 'only the new replica runs');
  await deploy(fleet, 'done 100', specWith({ forceUpdate: 1 }, 2n));
  assert.deepEqual([fleet.created, fleet.service?.updateStatus?.state], [4, COMPLETED]);
});

test('[MNG10] a running task is replaced when its node is drained, and again when its next node goes down', async () => {
  const fleet = new Fleet();
  await deploy(fleet, 'server');
  fleet.setNode('n1', READY, DRAIN);
  await fleet.pass(20_000);
  fleet.setNode('n2', DOWN, ACTIVE);
  await fleet.pass(20_000);
  assert.deepEqual([fleet.running(), fleet.created], [1, 3], fleet.print());
});

test('[MNG14] exit code 0 completes an update if the old task kept failing, but fails the update if the old task was a running server', async () => {
  const endpoint = { ports: [{ targetPort: 80, publishedPort: 80 }] };
  for (const [image, spec, afterMs, expected] of [
    // Update during the second attempt (9.5 s), and between two attempts (13 s).
    ['crash 3000', specWith(), 9500, COMPLETED],
    ['crash 3000', specWith(), 13_000, COMPLETED],
    ['crash 3000', { ...specWith(), endpoint }, 13_000, ROLLBACK_PAUSED],
    ['server', specWith(), 9500, ROLLBACK_COMPLETED],
  ] as const) {
    const fleet = new Fleet();
    await deploy(fleet, image, spec, afterMs);
    assert.equal(fleet.running(), Number(afterMs === 9500), fleet.print());
    await deploy(fleet, 'done 100', spec);
    assert.equal(fleet.service?.updateStatus?.state, expected, fleet.print());
  }
});

test('[MNG200] the leader stores that a task which is tried once has listened', async () => {
  for (const ports of [[], [6379]]) {
    const fleet = new Fleet();
    await fleet.pass(1000);
    fleet.inspectPorts = async () => InspectPortsResponse.create({ ports });
    fleet.begin();
    const labels = { [DEFAULTS_LABEL]: COMPOSE_DEFAULTS, [RESTART_DEFAULT_LABEL]: TRIED_ONCE };
    await deploy(fleet, 'server', { ...specWith(), annotations: { labels } });
    const marks = fleet.store.view((view) =>
      view.tasks.byService('web').map((row) => row.label(LISTENED_LABEL) !== undefined),
    );
    assert.deepEqual(marks, [ports.length > 0]);
  }
});
