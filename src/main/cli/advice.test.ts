import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ServiceSpec } from '../../shared/wire/gen/specs.ts';
import { MountType } from '../../shared/wire/gen/types.ts';
import { Channel } from '../cluster/rpc/client.ts';
import { clusterOver } from '../cluster/rpc/cluster.ts';
import { deployWarnings, unlessGone } from '../../shared/client/deploy/warnings/warnings.ts';
import { warningsOf } from './present/plan.ts';

test('the checks after a stored change warn when the manager is gone, and do not fail', async () => {
  using channel = new Channel({ to: 'socket', path: `${import.meta.dirname}/absent.sock` });
  const cluster = clusterOver(channel);
  const mounts = [{ type: MountType.VOLUME, source: 'data', target: '/data' }];
  const spec = ServiceSpec.create({ task: { runtime: { case: 'container', value: { mounts } } } });
  const warnings = deployWarnings(cluster, { services: [spec] });
  assert.match(
    warningsOf(await warnings.afterApply(['id'])),
    /is stored, but its ports .* not checked/,
  );
  assert.match(
    warningsOf(await warnings.afterRollout()),
    /is stored, but its volumes were not checked/,
  );
  await assert.rejects(unlessGone('ports', Promise.reject(new Error('a bug'))), /a bug/);
});
