import assert from 'node:assert/strict';
import { test } from 'node:test';
import { UpdateServiceRequestRollback } from '../../../wire/gen/control.ts';
import { type Service, Task } from '../../../wire/gen/objects.ts';
import { TaskState } from '../../../wire/gen/types.ts';
import type { Cluster, Control } from '../../cluster.ts';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import type { Store } from '../../../../main/cluster/store/transaction.ts';
import { removeStack } from '../remove.ts';
import { planOf } from '../../../../main/cli/present/plan.ts';
import { planDeploy } from './plan.ts';
import { type Applied, removeKeptNetworks } from '../apply/apply.ts';
import { deployStack } from '../testing/deploy.ts';
import { readClusterFile } from '../../../stack/cluster-file.ts';

const desiredOf = (text: string) =>
  readClusterFile(Buffer.from(text), 'demo.yaml', {
    readFile: () => Buffer.from(''),
    environment: {},
  });

const version = (content: string): string => `{
  name: demo, networks: { front: {} },
  secrets: { key: { content: ${content} } }, configs: { site: { content: ${content} } },
  services: { web: { image: nginx, networks: [front], secrets: [key], configs: [site] } },
}`;

const bare = (image: string): string => `{ name: demo, services: { web: { image: ${image} } } }`;

/** Deploys, and checks that the dry run predicted the same changes. */
async function deploy(cluster: Cluster, text: string, prunes = true): Promise<Applied> {
  const desired = desiredOf(text);
  const planned = await planDeploy(cluster, desired, { prune: prunes });
  const applied = await deployStack(cluster, desired, prunes);
  assert.deepEqual(applied.changes, planned.changes);
  await removeKeptNetworks(cluster, desired, applied);
  return applied;
}

/** The contents of all configs. Each has a secret of the same version. */
async function versions(control: Control): Promise<readonly string[]> {
  const { configs } = await control.ListConfigs({});
  assert.equal((await control.ListSecrets({})).secrets.length, configs.length);
  return configs.map(({ spec }) => Buffer.from(spec.data).toString()).toSorted();
}

const web = async (control: Control): Promise<Service> =>
  (await control.ListServices({})).services[0] ?? assert.fail();

async function rollBack(control: Control): Promise<void> {
  const { id, meta, spec } = await web(control);
  const rollback = UpdateServiceRequestRollback.PREVIOUS;
  await control.UpdateService({ serviceId: id, serviceVersion: meta.version, spec, rollback });
}

async function inCluster(run: (cluster: Cluster, store: Store) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket();
  await withCluster(socket.path, (cluster) => run(cluster, socket.store));
}

for (const prunes of [false, true]) {
  test(`a deploy ${prunes ? 'with' : 'without'} --prune keeps the previous version of secrets and configs, and no older one`, () =>
    inCluster(async (cluster) => {
      const { control } = cluster;
      for (const content of ['a', 'b', 'c', 'c']) await deploy(cluster, version(content), prunes);
      assert.deepEqual(await versions(control), ['b', 'c']);
      await rollBack(control);
      await deploy(cluster, version('b'), prunes);
      assert.deepEqual(await versions(control), ['b', 'c']);
      await removeStack(cluster, 'demo');
      assert.deepEqual(await versions(control), []);
    }));
}

test('a version stays while a live task uses it, and the next deploy after that removes it', () =>
  inCluster(async (cluster, store) => {
    const { control } = cluster;
    await deploy(cluster, version('a'));
    const { id: serviceId, spec, specVersion } = await web(control);
    const { RUNNING, SHUTDOWN } = TaskState;
    const state = { desiredState: RUNNING, status: { state: RUNNING } };
    const task = Task.create({ id: 'old', serviceId, spec: spec.task, specVersion, ...state });
    await store.update((tx) => tx.tasks.create(task));
    for (const content of ['b', 'c', 'd']) await deploy(cluster, version(content));
    assert.deepEqual(await versions(control), ['a', 'c', 'd']);
    await store.update((tx) => tx.tasks.patch('old', { desiredState: SHUTDOWN }));
    await deploy(cluster, version('d'));
    assert.deepEqual(await versions(control), ['c', 'd']);
  }));

test('--prune keeps and reports what only a rollback needs, until the next update', () =>
  inCluster(async (cluster) => {
    await deploy(cluster, version('a'));
    const { changes } = await deploy(cluster, bare('nginx'));
    const details = ['a rollback of service web needs it'];
    assert.deepEqual(changes.slice(1), [
      { action: 'kept', kind: 'secret', name: 'key', details },
      { action: 'kept', kind: 'config', name: 'site', details },
      { action: 'kept', kind: 'network', name: 'front', details },
    ]);
    assert.match(
      planOf((await deploy(cluster, bare('redis'))).changes),
      /remove secret key\nremove config site\nremove network front\n$/,
    );
  }));

test('a deploy without --prune removes no network, even if it keeps a service', () =>
  inCluster(async (cluster) => {
    const { control } = cluster;
    await deploy(cluster, '{ name: demo, networks: { spare: {} }, services: { a: { image: x } } }');
    await deploy(cluster, bare('nginx'), false);
    const { networks } = await control.ListNetworks({ filters: { names: ['spare'] } });
    assert.equal(networks.length, 1);
  }));
