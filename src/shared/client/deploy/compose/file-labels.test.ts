import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { AWAITED_COMPLETED_LABEL, AWAITED_HEALTHY_LABEL } from '../../../model/readiness.ts';
import { deployFile, storedSpec } from '../testing/compose-project.ts';

const fileOf = (condition: string) => ({
  services: {
    db: { image: 'db' },
    web: { image: 'web', depends_on: { db: { condition } } },
  },
});

test("[DOC122] a service is marked while another waits for its image's health check", async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const isMarked = async (key: string): Promise<boolean> =>
      AWAITED_HEALTHY_LABEL in (await storedSpec(cluster, key)).annotations.labels;
    await deployFile(cluster, fileOf('service_healthy'));
    assert.deepEqual([await isMarked('db'), await isMarked('web')], [true, false]);
    const { changes } = await deployFile(cluster, fileOf('service_started'));
    assert.deepEqual(changes.find(({ name }) => name === 's_db')?.details, [
      'awaited as healthy: true -> nothing',
    ]);
    assert.equal(await isMarked('db'), false);
  });
});

test('[DOC200] a migration with a health check is marked', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const { services } = fileOf('service_completed_successfully');
    const healthcheck = { test: 'true' };
    await deployFile(cluster, { services: { ...services, db: { image: 'db', healthcheck } } });
    assert.ok(AWAITED_COMPLETED_LABEL in (await storedSpec(cluster, 'db')).annotations.labels);
  });
});
