import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../main/cli/connection.ts';
import { openControlSocket } from '../../../main/cli/testing/control-socket.ts';
import type { Store } from '../../../main/cluster/store/transaction.ts';
import { volumePolicies, volumeRecords } from '../../../main/workloads/volumes/stored.ts';
import { readStack } from '../../stack/in-memory.ts';
import { VolumeRecord } from '../../wire/gen/volume_records.ts';
import type { Cluster } from '../cluster.ts';
import { apply } from './apply/apply.ts';
import { plan, planDeploy } from './plan/plan.ts';
import { removeStack } from './remove.ts';
import { readState } from './state.ts';
import type { DesiredStack } from './steps.ts';
import { deployStack } from './testing/deploy.ts';

const stack = (name: string, key: string, volume = '', image = 'a'): DesiredStack =>
  readStack({
    name,
    files: {
      'compose.yaml': `services: { app: { image: ${image}, volumes: ["${key}:/d"] } }\nvolumes: { ${key}: { ${volume} } }`,
    },
  });

async function inCluster(run: (cluster: Cluster, store: Store) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket();
  await withCluster(socket.path, (cluster) => run(cluster, socket.store));
}

const policies = (store: Store) => store.view((view) => volumePolicies.all(view));

test("[OWN1] another stack's volume is refused, whichever way the names clash", () =>
  inCluster(async (cluster) => {
    await deployStack(cluster, stack('shop', 'test_data'));
    await deployStack(cluster, stack('slots', 'a', 'name: "data-{{.Task.Slot}}"'));
    for (const [desired, owner] of [
      [stack('shop_test', 'data'), 'shop'],
      [stack('blog', 'a', 'name: shop_test_data'), 'shop'],
      [stack('blog', 'a', 'name: shop_test_data, driver_opts: { device: x }'), 'shop'],
      [stack('blog', 'a', 'name: data-1'), 'slots'],
    ] as const) {
      const message = new RegExp(`^volume \\S+ belongs to stack ${owner}; .*"external: true"`);
      await assert.rejects(deployStack(cluster, desired), { code: 'refused', message });
    }
  }));

test('[OWN1] names that differ once expanded, and shares with equal options, do not clash', () =>
  inCluster(async (cluster) => {
    for (const volume of ['name: "{{.Service.Name}}"', 'name: nfs, driver_opts: { device: x }']) {
      await deployStack(cluster, stack('one', 'a', volume));
      const { refusals, warnings } = await planDeploy(cluster, stack('two', 'a', volume, 'b'));
      assert.deepEqual([refusals, warnings], [[], undefined]);
    }
  }));

test('[OWN1] a volume keeps its stack after stack rm', () =>
  inCluster(async (cluster, store) => {
    await deployStack(cluster, stack('shop', 'test_data'));
    const record = VolumeRecord.create({ name: 'shop_test_data', stack: 'shop' });
    await store.update((tx) => volumeRecords.create(tx, 'record', record));
    await removeStack(cluster, 'shop');
    await assert.rejects(
      deployStack(cluster, stack('shop_test', 'data')),
      /belongs to stack shop; give this volume another name/,
    );
    await deployStack(cluster, stack('shop', 'test_data'));
  }));

test('[OWN2] an external volume is mounted, and its settings are not changed', () =>
  inCluster(async (cluster, store) => {
    const settings = 'x-skein: { mode: loose, copies: 2 }';
    await deployStack(cluster, stack('bank', 'data', 'x-skein: { mode: pinned, copies: 1 }'));
    const before = policies(store);
    const planned = await planDeploy(
      cluster,
      stack('blog', 'bank_data', `external: true, ${settings}`),
    );
    assert.match(
      String(planned.warnings),
      /^the settings of volume bank_data .* belongs to stack bank/,
    );
    await apply(cluster, planned);
    assert.deepEqual(policies(store), before);
    // A volume of no stack can be set up by any file.
    await deployStack(cluster, stack('blog', 'by_hand', `external: true, ${settings}`));
    assert.equal(policies(store).length, before.length + 1);
  }));

test('[OWN1] [OWN2] stacks that share a volume already keep working, with a warning', () =>
  inCluster(async (cluster, store) => {
    const [first, second] = [stack('shop', 'test_data'), stack('shop_test', 'data')];
    await deployStack(cluster, first);
    const record = VolumeRecord.create({ name: 'shop_test_data', stack: 'shop' });
    // As an earlier version planned it, without regard to the other stack.
    await apply(cluster, plan(second, { ...(await readState(cluster, second)), services: [] }));
    await store.update((tx) => volumeRecords.create(tx, 'record', record));
    for (const desired of [first, second]) {
      const { refusals, steps, warnings } = await planDeploy(cluster, desired);
      assert.deepEqual([refusals, steps], [[], []]);
      assert.match(String(warnings), /^volume shop_test_data is shared .* belongs to stack shop\./);
    }
    await deployStack(cluster, stack('shop_test', 'data', 'x-skein: { copies: 2 }'));
    assert.deepEqual(policies(store), []);
    await deployStack(cluster, stack('shop', 'test_data', 'x-skein: { copies: 1 }'));
    assert.equal(policies(store).length, 1);
  }));
