import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ROTATE_NETWORK_KEYS } from '../../../../shared/model/cluster-labels.ts';
import { Cluster } from '../../../../shared/wire/gen/objects.ts';
import { LeaderLab } from '../testing/lab.ts';
import { Keys, NETWORK_KEYS, newNetworkKeys, rotatedKeys } from './keys.ts';

test('[KEY1] there are always three keys of each kind, with Lamport times used once', () => {
  let keys = newNetworkKeys(() => 41);
  const seen = new Set<number>();
  for (let i = 0; i < 10; i += 1) {
    for (const subsystem of ['networking:gossip', 'networking:ipsec']) {
      const own = keys.networkBootstrapKeys.filter((key) => key.subsystem === subsystem);
      assert.deepEqual([own.length, new Set(own.map((k) => k.lamportTime)).size], [3, 3]);
      assert.ok(own.every((key) => key.key.length === 16));
    }
    const times = keys.networkBootstrapKeys.map((key) => key.lamportTime);
    assert.equal(new Set(times).size, 6);
    assert.equal(Math.max(...times), keys.encryptionKeyLamportClock);
    for (const time of times) seen.add(time);
    keys = rotatedKeys(keys);
  }
  assert.equal(seen.size, 6 + 9 * 2);
});

test('[KEY2] the oldest key of each kind is replaced every twelve hours, while this manager leads', async () => {
  const lab = new LeaderLab();
  const first = newNetworkKeys(() => 0);
  await lab.write((tx) => tx.clusters.create(Cluster.create({ id: 'c', ...first })));
  const times = (): number[] => {
    const keys = lab.store.view((view) => view.clusters.get('c')?.networkBootstrapKeys);
    return (keys ?? []).map(({ lamportTime }) => lamportTime);
  };
  lab.lead((leading) => [new Keys(leading)]);
  await lab.pass(NETWORK_KEYS.rotationMs / 2);
  await lab.write((tx) => {
    const cluster = tx.clusters.get('c') ?? assert.fail();
    tx.clusters.update({ ...cluster, spec: { ...cluster.spec } });
  });
  await lab.pass(NETWORK_KEYS.rotationMs / 2 - 100);
  assert.deepEqual(times(), [1, 2, 3, 4, 5, 6]);
  await lab.pass(200);
  assert.deepEqual(times(), [2, 3, 7, 5, 6, 8]);
  await lab.pass(NETWORK_KEYS.rotationMs);
  assert.deepEqual(times(), [3, 7, 9, 6, 8, 10]);
  lab.depose();
  await lab.pass(2 * NETWORK_KEYS.rotationMs);
  assert.deepEqual(times(), [3, 7, 9, 6, 8, 10]);
});

test('[KEY3] keys are replaced once when that is asked for, also of the leader before', async () => {
  const lab = new LeaderLab();
  const spec = { annotations: { labels: { [ROTATE_NETWORK_KEYS]: 'now', kept: 'yes' } } };
  await lab.write((tx) =>
    tx.clusters.create(Cluster.create({ id: 'c', spec, ...newNetworkKeys(() => 0) })),
  );
  lab.lead((leading) => [new Keys(leading)]);
  await lab.pass(60_000);
  const cluster = lab.store.view((view) => view.clusters.get('c')) ?? assert.fail();
  assert.equal(cluster.encryptionKeyLamportClock, 8);
  assert.deepEqual(cluster.spec.annotations.labels, { kept: 'yes' });
});
