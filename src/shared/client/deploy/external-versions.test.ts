import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../main/cli/connection.ts';
import { openControlSocket } from '../../../main/cli/testing/control-socket.ts';
import { containerOf } from '../../spec/edit.ts';
import { STACK_LABEL } from '../../model/stack-names.ts';
import { readStack } from '../../stack/in-memory.ts';
import { ReleaseSpecs } from '../../wire/gen/releases.ts';
import type { Cluster } from '../cluster.ts';
import { apply } from './apply/apply.ts';
import { planDeploy } from './plan/plan.ts';
import { planRestore } from './rollback/rollback.ts';
import { deployFile, storedSpec } from './testing/compose-project.ts';
import { holds, NAME_LABEL } from './versions.ts';

async function inCluster(run: (cluster: Cluster) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket();
  await withCluster(socket.path, run);
}

const web = { image: 'a', secrets: ['key'], configs: ['key'] };

function fileWith(source: object, services: object = { web }) {
  const key = { name: 'api_key', ...source };
  return { services, secrets: { key }, configs: { key } };
}

const EXTERNAL = fileWith({ external: true });

/** The content of the config of `s_web`, which its secret must have too. */
async function contentIn(cluster: Cluster): Promise<string> {
  const { secrets, configs } = containerOf(await storedSpec(cluster, 'web'));
  const { config } = await cluster.control.GetConfig({ configId: configs[0]?.configId ?? '' });
  const { secret } = await cluster.control.GetSecret({ secretId: secrets[0]?.secretId ?? '' });
  assert.ok(config && secret && holds(secret.spec.annotations.labels, config.spec.data));
  return Buffer.from(config.spec.data).toString();
}

for (const [title, services] of Object.entries({
  'uses it': { web },
  'only defines it': { web: { image: 'a' } },
})) {
  test(`[MNG99] an external name follows an owner that ${title}, also back to an older value`, () =>
    inCluster(async (cluster) => {
      for (const content of ['a', 'b', 'a', 'b', 'c', 'd', 'e', 'd']) {
        const owner = fileWith({ content }, services);
        await deployFile(cluster, owner, { name: 'infra' });
        await deployFile(cluster, EXTERNAL);
        assert.equal(await contentIn(cluster), content);
        assert.deepEqual((await deployFile(cluster, EXTERNAL)).steps, []);
        const { changes } = await deployFile(cluster, owner, { name: 'infra' });
        assert.ok(changes.every(({ action }) => action !== 'updated' && action !== 'created'));
      }
      assert.equal((await cluster.control.ListConfigs({})).configs.length, 2);
    }));
}

test('[MNG99] an owner that switches to external keeps its version', () =>
  inCluster(async (cluster) => {
    for (const content of ['a', 'b']) await deployFile(cluster, fileWith({ content }));
    assert.deepEqual((await deployFile(cluster, EXTERNAL, { prune: true })).steps, []);
    assert.equal(await contentIn(cluster), 'b');
  }));

async function restorer(cluster: Cluster, stack: string): Promise<() => Promise<unknown>> {
  const { services } = await cluster.control.ListServices({
    filters: { names: [`${stack}_web`] },
  });
  const specs = ReleaseSpecs.create({ services: services.map(({ spec }) => spec) });
  return async () => apply(cluster, (await planRestore(cluster, stack, specs)).plan);
}

test("[MNG99] a rollback restores its own version, and the owner's rollback changes the current one", () =>
  inCluster(async (cluster) => {
    await deployFile(cluster, fileWith({ content: 'a' }), { name: 'infra' });
    await deployFile(cluster, EXTERNAL);
    const [ofOwner, ofUser] = [await restorer(cluster, 'infra'), await restorer(cluster, 's')];
    await deployFile(cluster, fileWith({ content: 'b' }), { name: 'infra' });
    await deployFile(cluster, EXTERNAL);
    await ofUser();
    assert.equal(await contentIn(cluster), 'a');
    await deployFile(cluster, EXTERNAL);
    assert.equal(await contentIn(cluster), 'b');
    await ofOwner();
    await deployFile(cluster, EXTERNAL);
    assert.equal(await contentIn(cluster), 'a');
  }));

test("[MNG99] a label does not make another stack's secret a version", () =>
  inCluster(async (cluster) => {
    const labels = { [STACK_LABEL]: 'other', [NAME_LABEL]: 'api_key' };
    const spec = { annotations: { name: 'other_key', labels }, data: Buffer.from('x') };
    await cluster.control.CreateSecret({ spec });
    await assert.rejects(deployFile(cluster, EXTERNAL), /secret api_key not found/);
  }));

test('[MNG101] the refusal of an empty or large secret or config names its source', () =>
  inCluster(async (cluster) => {
    const file = {
      services: { web },
      secrets: { key: { environment: 'PW' } },
      configs: { key: { file: './big' } },
    };
    const files = { 'compose.yaml': JSON.stringify(file), big: 'x'.repeat(1_024_000) };
    const desired = readStack({ name: 's', files, variables: { PW: '' } });
    const [secret, config] = (await planDeploy(cluster, desired)).refusals;
    assert.match(secret?.text ?? '', /^secret s_key: .*, but the variable PW is empty\. .*":ro"/);
    assert.match(config?.text ?? '', /^config s_key: .*, but the file .*big has 1024000 bytes/);
  }));
