import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Cluster } from '../../cluster.ts';
import { withCluster } from '../../../../main/cli/connection.ts';
import { withContainer } from '../../../spec/edit.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { planOf } from '../../../../main/cli/present/plan.ts';
import { planDeploy } from '../plan/plan.ts';
import type { Applied } from './apply.ts';
import { deployStack } from '../testing/deploy.ts';
import { readClusterFile } from '../../../stack/cluster-file.ts';
import { readCompose, withFiles } from '../../../stack/testing/compose.ts';

const around = { readFile: () => Buffer.from(''), environment: {} };

const FILE = `
name: demo
networks:
  front: { subnet: 10.5.0.0/24, labels: { a: b } }
secrets:
  key: { content: one }
configs:
  site: { content: "<h1>hello</h1>" }
services:
  web:
    image: nginx
    replicas: 2
    networks: [front]
    secrets: [key]
    configs: [{ source: site, target: /site.html }]
    ports: ["8080:80"]
    environment: { LEVEL: debug }
    restart: { condition: on-failure, delay: 1s }
    healthcheck: { test: [CMD, "true"], interval: 2s }
    resources: { limits: { cpus: 0.5, memory: 64m } }
  worker: { image: busybox, mode: global }
`;

async function apply(cluster: Cluster, text: string): Promise<Applied> {
  const desired = readClusterFile(Buffer.from(text), 'demo.yaml', around);
  return deployStack(cluster, desired);
}

const summary = ({ changes }: Applied): readonly string[] =>
  changes
    .filter(({ action }) => action !== 'unchanged')
    .map(({ action, kind, name }) => `${action} ${kind} ${name}`);

test('the same file applied again changes nothing; a difference changes that and no more', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const { control } = cluster;
    assert.deepEqual(summary(await apply(cluster, FILE)), [
      'created network front',
      'created secret key',
      'created config site',
      'created service web',
      'created service worker',
    ]);
    const before = (await control.ListServices({})).services;
    assert.deepEqual(summary(await apply(cluster, FILE)), []);
    assert.deepEqual((await control.ListServices({})).services, before);
    assert.deepEqual(summary(await apply(cluster, FILE.replace('replicas: 2', 'replicas: 3'))), [
      'updated service web',
    ]);
  });
});

test('what vanished from the file is removed, and what is not of the file is left alone', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const { control } = cluster;
    const other = { annotations: { name: 'other' }, data: Buffer.from('x') };
    await control.CreateConfig({ spec: other });
    await apply(cluster, FILE);
    assert.deepEqual(summary(await apply(cluster, 'name: demo\nservices: {}\n')), [
      'removed service web',
      'removed service worker',
      'removed secret key',
      'removed config site',
      'removed network front',
    ]);
    const { configs } = await control.ListConfigs({});
    assert.deepEqual(
      configs.map(({ spec }) => spec.annotations.name),
      ['other'],
    );
  });
});

test('a secret or config with other content becomes a new version, and its services follow', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const { control } = cluster;
    await apply(cluster, FILE);
    const changed = FILE.replace('content: one', 'content: two');
    const steps = summary(await apply(cluster, changed));
    assert.deepEqual(steps, ['created secret key', 'updated service web']);
    const { secrets } = await control.ListSecrets({});
    const names = secrets.map(({ spec }) => spec.annotations.name).toSorted();
    assert.match(names.join(' '), /^key key-[0-9a-f]{8}$/);
    assert.deepEqual(summary(await apply(cluster, changed)), []);
  });
});

test('objects of others that have the name are refused, and so is a network that differs', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    await apply(cluster, FILE);
    await assert.rejects(
      apply(cluster, FILE.replace('10.5.0.0', '10.6.0.0')),
      /network front differs from the file, and a network cannot be changed/,
    );
    await assert.rejects(
      apply(cluster, FILE.replace('name: demo', 'name: other')),
      /network front already exists and does not belong to this stack/,
    );
  });
});

const pairOf = (a: string, b: string): string =>
  `{ name: demo, services: { a: { image: x${a} }, b: { image: x${b} } } }`;

test('a deploy can reverse the dependency between two services', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    await apply(cluster, pairOf(', depends_on: [b]', ''));
    const turned = await apply(cluster, pairOf('', ', depends_on: [a]'));
    assert.deepEqual(summary(turned), ['updated service a', 'updated service b']);
    const back = await apply(cluster, pairOf(', depends_on: [b]', ''));
    assert.deepEqual(summary(back), ['updated service b', 'updated service a']);
  });
});

test('a plan says what would change, and changes nothing', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const { control } = cluster;
    const planText = async (text: string): Promise<string> => {
      const desired = readClusterFile(Buffer.from(text), 'demo.yaml', around);
      return planOf((await planDeploy(cluster, desired, { prune: true })).changes);
    };
    const first = await planText(FILE);
    assert.match(
      first,
      /^create network front\ncreate secret key\ncreate config site\ncreate serv/,
    );
    assert.equal((await control.ListServices({})).services.length, 0);
    await apply(cluster, FILE);
    assert.equal(await planText(FILE), 'nothing to change: the cluster is up to date\n');
    const changed = FILE.replace('image: nginx', 'image: nginx:2')
      .replace('replicas: 2', 'replicas: 3')
      .replace('LEVEL: debug', 'LEVEL: sesame, MORE: 1')
      .replace('"8080:80"', '"8080:80", "8081:81"')
      .replace('content: one', 'content: two')
      .replace(/ {2}worker: .*\n/, '');
    const plan = [
      'create secret key',
      '    new version: key-x',
      'update service web',
      '    image: nginx -> nginx:2',
      '    env: change LEVEL',
      '    env: add MORE',
      '    secrets.secretName: key -> key-x',
      '    replicas: 2 -> 3',
      '    ports: add protocol=tcp, targetPort=81, publishedPort=8081, publishMode=ingress',
      '    open *:8081->81/tcp to everyone',
      'remove service worker',
      '',
    ];
    assert.deepEqual(
      (await planText(changed)).replaceAll(/-[0-9a-f]{8}$/gm, '-x').split('\n'),
      plan,
    );
    assert.deepEqual(summary(await apply(cluster, FILE)), []);
  });
});

test('a service that gets another name keeps its published port', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    await apply(cluster, FILE);
    assert.deepEqual(summary(await apply(cluster, FILE.replace('  web:', '  www:'))), [
      'removed service web',
      'created service www',
    ]);
  });
});

const file = (content: string): string =>
  `{ name: demo, secrets: { key: { content: ${content} } }, services: {} }`;

test('a secret that Docker has made is taken over when it holds the same', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const { control } = cluster;
    const labels = { 'com.docker.stack.namespace': 'demo' };
    const spec = { annotations: { name: 'key', labels }, data: Buffer.from('one') };
    await control.CreateSecret({ spec });
    assert.deepEqual(summary(await apply(cluster, file('one'))), []);
    assert.deepEqual(summary(await apply(cluster, file('one'))), []);
    assert.deepEqual(summary(await apply(cluster, file('two'))), [
      'created secret key',
      'removed secret key',
    ]);
  });
});

const both = (keys: string): string => `{
  name: demo, services: {},
  secrets: { key: { content: one, ${keys} } }, configs: { site: { content: one, ${keys} } },
}`;

test('labels of secrets and configs follow the file, and what can’t change makes new ones', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const { control } = cluster;
    await apply(cluster, both(''));
    const labelled = both('labels: { tier: gold }');
    assert.deepEqual(summary(await apply(cluster, labelled)), [
      'updated secret key',
      'updated config site',
    ]);
    assert.deepEqual(summary(await apply(cluster, labelled)), []);
    const [{ spec } = assert.fail()] = (await control.ListSecrets({})).secrets;
    assert.equal(spec.annotations.labels['tier'], 'gold');
    const templated = both('labels: { tier: gold }, template_driver: golang');
    assert.deepEqual(summary(await apply(cluster, templated)), [
      'created secret key',
      'created config site',
      'removed secret key',
      'removed config site',
    ]);
    assert.deepEqual(summary(await apply(cluster, templated)), []);
  });
});

const driven = (keys: string): string =>
  `{ name: demo, services: {}, secrets: { key: { driver: vault, ${keys} } } }`;

test('a secret of a driver follows the file', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const { control } = cluster;
    await apply(cluster, driven('driver_opts: { a: b }'));
    assert.deepEqual(summary(await apply(cluster, driven('driver_opts: { a: b }'))), []);
    const [{ spec } = assert.fail()] = (await control.ListSecrets({})).secrets;
    assert.deepEqual(spec.driver, { name: 'vault', options: { a: 'b' } });
    assert.deepEqual(summary(await apply(cluster, driven('driver_opts: { a: c }'))), [
      'created secret key',
      'removed secret key',
    ]);
    await assert.rejects(
      apply(cluster, driven('content: one')),
      /"driver" cannot be combined with file/,
    );
  });
});

test('a digest that Docker found for an image is no difference from the file', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const { control } = cluster;
    const changes = async (image: string): Promise<readonly string[]> => {
      const desired = readCompose([`services: { web: { image: "${image}" } }`], withFiles({}));
      return summary(await deployStack(cluster, desired));
    };
    await changes('nginx');
    const [service] = (await control.ListServices({})).services;
    assert.ok(service);
    const image = `nginx:latest@sha256:${'0'.repeat(64)}`;
    const spec = withContainer(service.spec, { image });
    await control.UpdateService({
      serviceId: service.id,
      serviceVersion: service.meta.version,
      spec,
    });
    assert.deepEqual(await changes('nginx'), []);
    assert.deepEqual(await changes('nginx:latest'), ['updated service shop_web']);
  });
});

test('[FLOW5] a deploy has several secrets in flight', async (t) => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const { CreateSecret } = cluster.control;
    let [running, most] = [0, 0];
    t.mock.method(cluster.control, 'CreateSecret', (...call: Parameters<typeof CreateSecret>) => {
      most = Math.max(most, (running += 1));
      return CreateSecret(...call).finally(() => (running -= 1));
    });
    const secrets = Array.from({ length: 20 }, (_, index) => `s${index}: { content: x }`);
    await apply(cluster, `name: demo\nservices: {}\nsecrets: { ${secrets.join(', ')} }\n`);
    assert.equal((await cluster.control.ListSecrets({})).secrets.length, secrets.length);
    assert.ok(most > 1);
  });
});
