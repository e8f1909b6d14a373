import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SCHEDULE_LABEL } from '../../../shared/model/services/schedule.ts';
import { AlertStatus } from '../../../shared/wire/gen/alerts.ts';
import { Service } from '../../../shared/wire/gen/objects.ts';
import { MountType } from '../../../shared/wire/gen/types.ts';
import { VolumeMode, VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import { volumeRecords } from '../../workloads/volumes/stored.ts';
import { withCluster } from '../connection.ts';
import { openControlSocket } from '../testing/control-socket.ts';
import { looseVolumeNotes, lostFeatureNotes } from './notes.ts';

const service = (name: string, source: string, replicas = 1n, labels = {}): Service =>
  Service.create({
    id: name,
    spec: {
      annotations: { name, labels },
      mode: { case: 'replicated', value: { replicas } },
      task: {
        runtime: { case: 'container', value: { mounts: [{ type: MountType.VOLUME, source }] } },
      },
    },
  });

test('[TKO5] loose volumes and the features that stop under Docker are named', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async ({ control }) => {
    assert.deepEqual([await looseVolumeNotes(control), await lostFeatureNotes(control)], [[], []]);
    await socket.store.update((tx) => {
      tx.services.create(service('db', 'data'));
      tx.services.create(service('web', 'cache', 3n));
      tx.services.create(service('queue', 'messages'));
      tx.services.create(service('report', '', 1n, { [SCHEDULE_LABEL]: '0 3 * * *' }));
      const record = { name: 'messages', mode: VolumeMode.FOLLOW, users: [{ service: 'queue' }] };
      volumeRecords.create(tx, 'r1', VolumeRecord.create(record));
    });
    const loose = (await looseVolumeNotes(control)).join('\n');
    assert.match(loose, /in mode loose: data\. .*\n +skein volume update --mode follow NAME$/);
    const [, schedule = '', volumes = '', ...others] = await lostFeatureNotes(control);
    assert.match(schedule, /scheduled jobs, used by report: /);
    assert.match(volumes, /volume records, used by queue: /);
    assert.deepEqual(others, []);
  });
});

test('[TKO5] services with host access are named before the way back', async () => {
  await using socket = await openControlSocket();
  const value = { labels: { 'com.skein.host.privileged': 'true' } };
  const spec = {
    annotations: { name: 'agent' },
    task: { runtime: { case: 'container', value } },
  } as const;
  await socket.store.update((tx) => tx.services.create(Service.create({ id: 'agent', spec })));
  const notes = await withCluster(socket.path, ({ control }) => lostFeatureNotes(control));
  assert.match(
    notes.join('\n'),
    /host access .*, used by agent: tasks run only on Skein's workers/,
  );
});

test('[TKO5] alerts are named before the way back', async () => {
  await using socket = await openControlSocket();
  const alerts = [AlertStatus.create({ alert: { name: 'team' } })];
  const notes = await withCluster(socket.path, ({ control }) => lostFeatureNotes(control, alerts));
  assert.match(notes.join('\n'), /- alerts \(team\): no alerts, recoveries or heartbeats are sent/);
});
