import assert from 'node:assert/strict';
import { test } from 'node:test';
import { VolumeBackupState } from '../../../shared/wire/gen/backups.ts';
import { Service } from '../../../shared/wire/gen/objects.ts';
import { ListNamedVolumesResponse } from '../../../shared/wire/gen/volumes.ts';
import { implement } from '../../cluster/rpc/service.ts';
import { withCluster } from '../connection.ts';
import { FakeTerminal, openControlSocket } from '../testing/control-socket.ts';
import { VolumeWatch } from '../volume/follow.ts';
import { awaitHooks } from './await-hooks.ts';

test("[BAK46] a restore fails with a dependency's command, and does not wait for the services behind it", async () => {
  const names = ['web', 'db'];
  const settings = { backup: { afterRestore: ['load'] } };
  const listed = ListNamedVolumesResponse.create({
    volumes: names.map((name) => ({ id: name, name, usedBy: [name], settings })),
  });
  const states = names.map((recordId) =>
    VolumeBackupState.create({
      recordId,
      hookOperationId: 'o',
      hookError: recordId === 'db' ? 'bad dump' : '',
    }),
  );
  const services = [
    implement('Volumes', { ListNamedVolumes: () => listed }),
    implement('Backups', { ListStates: () => ({ states, heldServiceIds: [] }) }),
  ];
  await using socket = await openControlSocket({ hasVolumes: false, services });
  await socket.store.update((tx) => {
    for (const name of names) {
      const labels = {
        'com.docker.stack.namespace': 'shop',
        ...(name === 'web' && { 'com.skein.depends-on.db': 'started' }),
      };
      tx.services.create(Service.create({ id: name, spec: { annotations: { name, labels } } }));
    }
  });
  const waiting = withCluster(socket.path, (cluster) => {
    const options = { timeoutMs: 60_000, quiet: true, note: assert.fail };
    const watch = new VolumeWatch(cluster, new FakeTerminal(), options);
    return awaitHooks(cluster, watch, listed.volumes[0] ?? assert.fail(), options);
  });
  await assert.rejects(waiting, /bad dump.*"skein backup after-restore db", or add --skip/);
});
