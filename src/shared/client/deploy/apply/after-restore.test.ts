import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { implement } from '../../../../main/cluster/rpc/service.ts';
import { readStack } from '../../../stack/in-memory.ts';
import { ListBackupStatesResponse } from '../../../wire/gen/backups.ts';
import { ListNamedVolumesResponse, SetVolumeSettingsResponse } from '../../../wire/gen/volumes.ts';
import { ReleaseDriver } from '../driver.ts';
import { planDeploy } from '../plan/plan.ts';
import { withStackLock } from './lock.ts';

const OPEN = { recordId: 'v', hookOperationId: 'o', hookError: '' };

const VOLUME = {
  id: 'v',
  name: 'shop_dump',
  usedBy: ['shop_db'],
  record: { rewinds: [{}] },
  settings: { backup: { afterRestore: ['load'] } },
};

/** Deploys while the hook passes through these states and then succeeds. Returns how often its state was read. */
async function deploy(
  states: readonly (typeof OPEN)[],
  { replicas = 1, timeoutMs = 0, isDetached = false } = {},
): Promise<number> {
  const file = JSON.stringify({
    services: { db: { image: 'db', volumes: ['dump:/d'], deploy: { replicas } } },
    volumes: { dump: { 'x-skein': { backup: { to: 'vault', after_restore: ['load'] } } } },
  });
  const desired = readStack({ name: 'shop', files: { 'compose.yaml': file } });
  const plan = { refusals: [], changes: [], steps: [], services: [] };
  let reads = 0;
  const services = [
    implement('Volumes', {
      ListNamedVolumes: () => ListNamedVolumesResponse.create({ volumes: [VOLUME] }),
    }),
    implement('Backups', {
      ListStates: () => {
        reads += 1;
        return ListBackupStatesResponse.create({ states: states.slice(reads - 1, reads) });
      },
    }),
  ];
  await using socket = await openControlSocket({ hasVolumes: false, services });
  await withCluster(socket.path, (cluster) =>
    withStackLock(cluster, { stack: 'shop', action: 'deploy', timeoutMs: 0 }, (lock) => {
      const view = { follow: () => Promise.resolve([]) };
      const driver = new ReleaseDriver(cluster, lock, { timeoutMs, isDetached }, view);
      return driver.deploy({ desired, plan, replan: () => Promise.resolve(plan) });
    }),
  );
  return reads;
}

test('[BAK62] a deploy waits for after_restore, unless it is detached or the service has no task', async () => {
  assert.equal(await deploy([OPEN]), 2);
  assert.equal(await deploy([OPEN], { replicas: 0 }), 1);
  assert.equal(await deploy([OPEN], { isDetached: true }), 0);
});

test('[BAK62] a deploy fails if after_restore fails or takes too long', async () => {
  const failed = { ...OPEN, hookError: 'bad dump' };
  await assert.rejects(deploy([failed]), /bad dump.*skein backup after-restore shop_dump/);
  await assert.rejects(deploy([OPEN, OPEN], { timeoutMs: 1 }), /has not succeeded in time/);
});

test('[BAK60] the plan names a job that runs before restored data is loaded', async () => {
  for (const [states, service, expected] of [
    [[OPEN], 'web', /^job shop_migrate runs before .* volume shop_dump .*$/],
    [[OPEN], 'db', /^$/],
    [[], 'web', /^$/],
  ] as const) {
    const awaits = { migrate: { condition: 'service_completed_successfully' } };
    const file = JSON.stringify({
      services: {
        db: { image: 'db', volumes: ['dump:/d'] },
        migrate: { image: 'app', depends_on: ['db'] },
        web: { image: 'app', volumes: ['dump:/d'], depends_on: awaits },
      },
      volumes: {
        dump: { 'x-skein': { backup: { to: 'vault', after_restore: ['load'], service } } },
      },
    });
    const desired = readStack({ name: 'shop', files: { 'compose.yaml': file } });
    const services = [
      implement('Volumes', {
        ListNamedVolumes: () => ListNamedVolumesResponse.create({ volumes: [VOLUME] }),
        SetSettings: () => SetVolumeSettingsResponse.create({ changed: true }),
      }),
      implement('Backups', { ListStates: () => ListBackupStatesResponse.create({ states }) }),
    ];
    await using socket = await openControlSocket({ hasVolumes: false, services });
    const planned = await withCluster(socket.path, (cluster) => planDeploy(cluster, desired));
    assert.deepEqual(planned.refusals, []);
    const warnings = (planned.warnings ?? []).filter((text) => text.includes('after_restore'));
    assert.match(warnings.join('\n'), expected);
  }
});
