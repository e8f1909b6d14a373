/** `volume move --pool`. The test ends the operation as a leader would. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { until } from '../../../test/support/until.ts';
import { Node } from '../../shared/wire/gen/objects.ts';
import {
  VolumeMode,
  VolumeOutcome,
  VolumeRecord,
  VolumeRecordState,
} from '../../shared/wire/gen/volume_records.ts';
import { NamedVolume } from '../../shared/wire/gen/volumes.ts';
import { withCluster } from '../cli/connection.ts';
import { FakeTerminal } from '../cli/testing/control-socket.ts';
import { VolumeWatch } from '../cli/volume/follow.ts';
import { Channel } from '../cluster/rpc/client.ts';
import { volumeRecords } from '../workloads/volumes/stored.ts';
import { fails, lines, ready, run, socket, useCluster } from './testing/typed.ts';

describe('a move into a pool', () => {
  useCluster();

  test('[VMOV52] it succeeds only when the node reports the volume there, and ls shows that', async () => {
    const record = VolumeRecord.create({
      name: 'data',
      mode: VolumeMode.PINNED,
      state: VolumeRecordState.BOUND,
      home: { nodeId: 'manager', hostname: 'b' },
    });
    await socket.store.update((tx) => {
      // Calls on the control socket come from this node.
      tx.nodes.create(
        Node.create({ id: 'manager', status: ready, description: { hostname: 'b' } }),
      );
      volumeRecords.create(tx, 'r', record);
    });
    using channel = new Channel({ to: 'socket', path: socket.path });
    const report = (isPooled: boolean) =>
      channel
        .service('NodeVolumes')
        .Report({ volumes: [{ name: 'data', isLocal: true, isPooled }] });
    await fails('volume:move', ['--pool', 'data'], /node b has not reported it yet/);
    await report(false);
    assert.match((await run('volume:move', ['--no-pool', 'data'])).stderr, /is not in a pool/);
    assert.doesNotMatch((await run('volume:ls', [])).stdout, /POOL/);

    let nowMs = 0;
    const clock = { nowMs: () => (nowMs += 10_000), sleep: () => Promise.resolve() };
    await assert.rejects(
      withCluster(socket.path, (cluster) =>
        new VolumeWatch({ ...cluster, clock }, new FakeTerminal(), {
          timeoutMs: 0,
          quiet: true,
        }).requirePlace(NamedVolume.create({ id: 'r', name: 'data' }), true),
      ),
      /its node does not report it in a pool/,
    );

    const moving = run('volume:move', ['--pool', 'data']);
    const operationId = await until('the move begins', 30_000, () =>
      socket.store.view((view) => volumeRecords.get(view, 'r')?.value.operation?.id),
    );
    assert.match((await run('volume:ls', [])).stderr, /moving into the pool on b/);
    const outcome = VolumeOutcome.create({ operationId });
    await socket.store.update((tx) => volumeRecords.update(tx, 'r', { ...record, outcome }));
    await report(true);
    assert.equal((await moving).stdout, 'data\n');
    assert.match((await run('volume:ls', [])).stdout, /POOL\n.* yes\n/);
    assert.deepEqual(await lines('volume:inspect', '--format', '{{.InPool}}', 'data'), ['true']);
    assert.match((await run('volume:move', ['--pool', 'data'])).stderr, /is already in a pool/);
  });
});
