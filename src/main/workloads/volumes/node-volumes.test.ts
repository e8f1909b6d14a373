/** The leader's questions about paths. The test answers for the node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Calls } from '../../orchestration/dispatcher/testing/calls.ts';
import { realEnv } from '../../env.ts';
import { PlacementCluster } from '../../orchestration/leader/placement/testing/cluster.ts';
import { silentLog } from '../../log.ts';
import { NodeVolumes } from './node-volumes.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';

test('a late answer about a path wakes placement, but does not replace a newer one', async (t) => {
  await using cluster = new PlacementCluster();
  const plugins = [{ type: FACTS.mounts, name: 'paths' }];
  await cluster.node('a', { description: { engine: { plugins } } });
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const volumes = new NodeVolumes(cluster.store, realEnv, silentLog);
  volumes.start();
  t.after(() => volumes.stop());
  const calls = new Calls('NodeVolumes', [volumes.implementation]);
  const orders = calls.open('a', 'WatchOrders', {});
  const seen: (string | undefined)[] = [];
  volumes.paths.onChange = () => void seen.push(volumes.paths.known('/srv')?.get('a'));
  volumes.paths.known('/srv');
  const missRound = async (): Promise<string> => {
    t.mock.timers.tick(5000);
    const { id } = await orders.next();
    t.mock.timers.tick(5000);
    await cluster.turn();
    return id;
  };
  const older = await missRound();
  const newer = await missRound();
  await calls.ask('a', 'CompleteOrder', { id: newer, pathStates: ['content'] });
  await calls.ask('a', 'CompleteOrder', { id: older, pathStates: ['missing'] });
  await cluster.turn();
  assert.deepEqual(seen, [undefined, undefined, 'content']);
});
