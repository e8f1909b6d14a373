import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { AWAITED_COMPLETED_LABEL, AWAITED_HEALTHY_LABEL } from '../../../model/readiness.ts';
import { withServiceLabel } from '../../../model/services/job-runs.ts';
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

test('[DOC200] a migration with a health check is marked, and one of an older version only with its next change', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const { services } = fileOf('service_completed_successfully');
    const healthcheck = { test: 'true' };
    const deploy = (image: string) =>
      deployFile(cluster, { services: { ...services, db: { image, healthcheck } } });
    const isMarked = async (): Promise<boolean> =>
      AWAITED_COMPLETED_LABEL in (await storedSpec(cluster, 'db')).annotations.labels;
    await deploy('db:1');
    assert.ok(await isMarked());
    await socket.store.update((tx) => {
      const service = tx.services.byName('s_db') ?? assert.fail();
      const spec = withServiceLabel(service.spec, AWAITED_COMPLETED_LABEL, undefined);
      tx.services.update({ ...service, spec });
    });
    assert.deepEqual((await deploy('db:1')).steps, []);
    await deploy('db:2');
    assert.ok(await isMarked());
  });
});
