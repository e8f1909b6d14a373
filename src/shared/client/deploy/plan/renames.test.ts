import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { readStack } from '../../../stack/in-memory.ts';
import { apply } from '../apply/apply.ts';
import { plan, type PlanOptions } from './plan.ts';
import { readState } from '../state.ts';
import { storedSpec } from '../testing/compose-project.ts';

function stackWith(key: string, more: object = {}) {
  const services = {
    web: { image: 'nginx', depends_on: [key] },
    cache: { image: 'cache' },
    [key]: { image: 'api', deploy: { labels: { 'com.skein.defaults': 'compose' } }, ...more },
  };
  return readStack({ name: 's', files: { 'compose.yaml': JSON.stringify({ services }) } });
}

test('[RLS30] a renamed service is pruned last, and its return restarts its clients', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const retires = async (key: string, options: PlanOptions, more?: object) => {
      const desired = stackWith(key, more);
      const planned = plan(desired, { ...(await readState(cluster, desired)), idle: [] }, options);
      await apply(cluster, planned);
      return planned.retired !== undefined;
    };
    const restarts = async (key: string) => (await storedSpec(cluster, key)).task.forceUpdate;
    const prune = true;
    assert.equal(await retires('api', { prune }), false);
    assert.equal(await retires('backend', { prune }), true);
    assert.equal(await restarts('web'), 0);
    assert.equal(await retires('api', { prune, isRollback: true }), true);
    assert.deepEqual([await restarts('web'), await restarts('cache')], [1, 0]);

    const ports = ['8080:80'];
    assert.equal(await retires('backend', {}), false);
    assert.equal(await retires('backend', { prune }, { ports }), false);
    assert.equal(await retires('api', { prune }, { ports }), false, 'both cannot have the port');
  });
});
