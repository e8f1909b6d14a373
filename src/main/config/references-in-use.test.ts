import assert from 'node:assert/strict';
import { test } from 'node:test';
import { UpdateServiceRequestRollback } from '../../shared/wire/gen/control.ts';
import { type Service, Task } from '../../shared/wire/gen/objects.ts';
import { TaskState } from '../../shared/wire/gen/types.ts';
import type { Control } from '../../shared/client/cluster.ts';
import { withCluster } from '../cli/connection.ts';
import { openControlSocket } from '../cli/testing/control-socket.ts';
import type { Store } from '../store/transaction.ts';
import { Application } from './apply.ts';
import { type Applied, planOf } from './changes.ts';
import { readClusterFile } from '../../shared/stack/cluster-file.ts';
import { removeStack } from './compose/removal.ts';
import { rehearsalOf } from './rehearsal.ts';

const wishOf = (text: string) =>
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
async function deploy(control: Control, text: string, prunes = true): Promise<Applied> {
  const planned = await new Application(await rehearsalOf(control), wishOf(text), prunes).run();
  const application = new Application(control, wishOf(text), prunes);
  const applied = await application.run();
  const [plan, done] = [planned, applied].map((each) =>
    planOf(each).replaceAll(/-[0-9a-f]{8}\b/g, ''),
  );
  assert.equal(plan, done);
  await application.finish();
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

async function inCluster(run: (control: Control, store: Store) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket();
  await withCluster(socket.path, ({ control }) => run(control, socket.store));
}

for (const prunes of [false, true]) {
  test(`a deploy ${prunes ? 'with' : 'without'} --prune keeps the previous version of secrets and configs, and no older one`, () =>
    inCluster(async (control) => {
      for (const content of ['a', 'b', 'c', 'c']) await deploy(control, version(content), prunes);
      assert.deepEqual(await versions(control), ['b', 'c']);
      await rollBack(control);
      await deploy(control, version('b'), prunes);
      assert.deepEqual(await versions(control), ['b', 'c']);
      await removeStack(control, 'demo');
      assert.deepEqual(await versions(control), []);
    }));
}

test('a version stays while a live task uses it, and the next deploy after that removes it', () =>
  inCluster(async (control, store) => {
    await deploy(control, version('a'));
    const { id: serviceId, spec, specVersion } = await web(control);
    const { RUNNING, SHUTDOWN } = TaskState;
    const state = { desiredState: RUNNING, status: { state: RUNNING } };
    const task = Task.create({ id: 'old', serviceId, spec: spec.task, specVersion, ...state });
    await store.update((tx) => tx.tasks.create(task));
    for (const content of ['b', 'c', 'd']) await deploy(control, version(content));
    assert.deepEqual(await versions(control), ['a', 'c', 'd']);
    await store.update((tx) => tx.tasks.patch('old', { desiredState: SHUTDOWN }));
    await deploy(control, version('d'));
    assert.deepEqual(await versions(control), ['c', 'd']);
  }));

test('--prune keeps and reports what only a rollback needs, until the next update', () =>
  inCluster(async (control) => {
    await deploy(control, version('a'));
    const { changes } = await deploy(control, bare('nginx'));
    const details = ['a rollback of service web needs it'];
    assert.deepEqual(changes.slice(1), [
      { action: 'kept', kind: 'secret', name: 'key', details },
      { action: 'kept', kind: 'config', name: 'site', details },
      { action: 'kept', kind: 'network', name: 'front', details },
    ]);
    assert.match(
      planOf(await deploy(control, bare('redis'))),
      /remove secret key\nremove config site\nremove network front\n$/,
    );
  }));

test('a deploy without --prune removes no network, even if it keeps a service', () =>
  inCluster(async (control) => {
    await deploy(control, '{ name: demo, networks: { spare: {} }, services: { a: { image: x } } }');
    await deploy(control, bare('nginx'), false);
    const { networks } = await control.ListNetworks({ filters: { names: ['spare'] } });
    assert.equal(networks.length, 1);
  }));
