import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { RESOLVE_LABEL, resolvesToTasks } from '../../../model/networks/named-places.ts';
import { withContainer } from '../../../spec/edit.ts';
import { readStack } from '../../../stack/in-memory.ts';
import type { Cluster } from '../../cluster.ts';
import { planDeploy } from '../plan/plan.ts';
import { limitedTo } from '../plan/selection.ts';
import type { Plan } from '../steps.ts';
import { deployFile, storedSpec } from '../testing/compose-project.ts';

async function inCluster(run: (cluster: Cluster) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket();
  await withCluster(socket.path, run);
}

const SERVERS = {
  master: { image: 'redis', ports: ['6379:6379'] },
  replica: { image: 'redis', command: 'redis-server --replicaof master 6379' },
};
const monitoring = (host: string) => ({
  image: 'redis',
  command: `redis-server /s.conf --sentinel monitor m ${host} 6379 2`,
});
const hasDefault = async (cluster: Cluster, key: string) =>
  resolvesToTasks((await storedSpec(cluster, key)).task);
const warningOf = ({ warnings = [] }: Plan): string =>
  warnings.filter((text) => text.includes('Sentinel')).join();

test('[MNG75] the usual Sentinels resolve names to tasks, and their clients do not', () =>
  inCluster(async (cluster) => {
    const sentinels = {
      flag: monitoring('master'),
      script: { image: 'a', command: ['sh', '-c', 'cp /a /s.conf\nvalkey-sentinel /s.conf'] },
      bitnami: { image: 'example.test:5000/bitnami/redis-sentinel:7.2' },
      variables: { image: 'valkey/valkey', environment: ['VALKEY_SENTINEL_QUORUM=2'] },
      file: { image: 'redis', command: '/start.sh', configs: ['conf'] },
      port: { image: 'built', ports: ['26380:26379'] },
      'sentinel-2': { image: 'built' },
    };
    const others = {
      ...SERVERS,
      app: { image: 'a', command: 'app --sentinel flag', environment: ['SENTINEL_QUORUM=2'] },
      'sentinel-exporter': { image: 'redis_exporter' },
      explicit: { ...monitoring('master'), labels: { [RESOLVE_LABEL]: 'virtual-ips' } },
    };
    const services = { ...sentinels, ...others };
    const configs = { conf: { content: 'sentinel monitor m master 6379 2' } };
    assert.equal(warningOf(await deployFile(cluster, { services, configs })), '');
    for (const key of Object.keys(services))
      assert.equal(await hasDefault(cluster, key), key in sentinels, key);
  }));

test('[MNG75] another program with that name keeps virtual IPs', () =>
  inCluster(async (cluster) => {
    await deployFile(cluster, { services: { sentinel: { image: 'a' }, cache: SERVERS.master } });
    assert.equal(await hasDefault(cluster, 'sentinel'), false);
  }));

test('[MNG75] a new Sentinel changes no server, and later deploys change nothing', () =>
  inCluster(async (cluster) => {
    await deployFile(cluster, { services: SERVERS });
    const file = { services: { ...SERVERS, sentinel: { image: 'built' } } };
    const { steps } = await deployFile(cluster, file);
    assert.equal(steps.map(({ op, name }) => `${op} ${name}`).join(), 'create s_sentinel');
    assert.deepEqual((await deployFile(cluster, file)).steps, []);
    const whole = readStack({ name: 's', files: { 'compose.yaml': JSON.stringify(file) } });
    const limited = await planDeploy(cluster, await limitedTo(cluster, whole, ['sentinel']));
    assert.deepEqual(limited.steps, []);
  }));

for (const change of [{ image: 'redis:8' }, { labels: { [RESOLVE_LABEL]: 'tasks' } }])
  test(`[MNG76] an older Sentinel is kept with a warning, until ${JSON.stringify(change)}`, () =>
    inCluster(async (cluster) => {
      const deploy = (more = {}) =>
        deployFile(cluster, { services: { ...SERVERS, s: { ...monitoring('master'), ...more } } });
      await deploy();
      const { services } = await cluster.control.ListServices({});
      const stored = services.find(({ spec }) => resolvesToTasks(spec.task));
      assert.ok(stored);
      await cluster.control.UpdateService({
        serviceId: stored.id,
        serviceVersion: stored.meta.version,
        spec: withContainer(stored.spec, { labels: { 'com.docker.stack.namespace': 's' } }),
      });
      const unchanged = await deploy();
      assert.deepEqual(unchanged.steps, []);
      assert.match(warningOf(unchanged), /add com\.skein\.resolve=tasks/);
      assert.equal(warningOf(await deploy(change)), '');
      assert.equal(await hasDefault(cluster, 's'), true);
    }));

test('[MNG76] a server that is monitored at its ipv4_address must announce it', () =>
  inCluster(async (cluster) => {
    const deploy = (host: string, command = 'redis-server') => {
      const networks = { default: { ipv4_address: '10.5.0.9' } };
      return deployFile(cluster, {
        services: { master: { image: 'redis', command, networks }, s: monitoring(host) },
        networks: { default: { ipam: { config: [{ subnet: '10.5.0.0/24' }] } } },
      });
    };
    assert.equal(warningOf(await deploy('master')), '');
    assert.match(warningOf(await deploy('10.5.0.9')), /--replica-announce-ip/);
    for (const host of ['10.5.0.9', 'master']) {
      const planned = await deploy(host, 'redis-server --replica-announce-ip 10.5.0.9');
      assert.equal(warningOf(planned), '');
      assert.equal(await hasDefault(cluster, 's'), false);
    }
  }));
