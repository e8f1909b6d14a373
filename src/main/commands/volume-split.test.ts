/** Listing and removing the separate volumes that replicas have left on other nodes. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { until } from '../../../test/support/until.ts';
import { Node } from '../../shared/wire/gen/objects.ts';
import {
  VolumeMode,
  VolumeRecord,
  VolumeRecordState,
} from '../../shared/wire/gen/volume_records.ts';
import { Channel } from '../cluster/rpc/client.ts';
import { volumeRecords } from '../workloads/volumes/stored.ts';
import { fails, lines, ready, run, socket, useCluster } from './testing/typed.ts';

describe('a split volume', () => {
  useCluster();

  test('[SPLIT1] [SPLIT3] ls shows the separate volume, and rm deletes only that', async () => {
    const mount = 'source=up,target=/up,volume-label=com.docker.stack.namespace=shop';
    await run('service:create', ['-d', '--name', 'web', '--mount', mount, 'alpine']);
    await socket.store.update((tx) => {
      // Calls on the control socket come from this node.
      tx.nodes.create(
        Node.create({ id: 'manager', status: ready, description: { hostname: 'b' } }),
      );
      const place = {
        mode: VolumeMode.FOLLOW,
        state: VolumeRecordState.BOUND,
        home: { nodeId: 'node1' },
      };
      volumeRecords.create(tx, 'r', VolumeRecord.create({ name: 'up', ...place }));
    });
    using channel = new Channel({ to: 'socket', path: socket.path });
    const node = channel.service('NodeVolumes');
    const left = { name: 'up', isLocal: true, stack: 'shop', size: { bytes: 2048 } };
    for (const harmless of [{ stack: '' }, { isLocal: false }]) {
      await node.Report({ volumes: [{ ...left, ...harmless }] });
      assert.equal((await lines('volume:ls')).length, 2);
    }
    await node.Report({ volumes: [{ ...left, size: { bytes: 0 } }] });
    const empty = await run('volume:ls', []);
    assert.match(empty.stdout, /^up +b .*separate$/m);
    assert.doesNotMatch(empty.stderr, /split/);
    await node.Report({ volumes: [left] });
    const { stdout, stderr } = await run('volume:ls', []);
    assert.match(stdout, /^up +b +2(\.0+)?KiB +separate$/m);
    assert.match(
      stderr,
      /split over separate volumes on b, m1\..*"skein volume rm up@b".*: skein volume inspect up$/m,
    );
    assert.deepEqual(await lines('volume:ls', '-q'), ['up']);

    await fails('volume:rm', ['up@b'], /Add --yes/);
    await fails('volume:rm', ['--yes', 'up@b'], /cannot remove volume up@b: the node is/);
    await assert.rejects(
      channel.service('Volumes').Remove({ name: 'up', nodeId: 'node1' }),
      /no unused separate volume/,
    );
    const obey = async () => {
      for await (const { id, ...order } of node.WatchOrders({})) {
        await node.CompleteOrder({ id });
        return order;
      }
      return undefined;
    };
    const order = obey();
    await until('the node takes the order', 10_000, () =>
      run('volume:rm', ['--yes', 'up@b']).then(
        () => true,
        () => false,
      ),
    );
    assert.deepEqual(await order, {
      name: 'up',
      recordId: '',
      paths: [],
      archive: undefined,
      needsEngine: false,
      readFile: undefined,
      writeFile: undefined,
      deleteFile: undefined,
    });
    assert.match((await lines('volume:ls')).slice(1).join('\n'), /^up +m1 .* ready$/);
  });
});
