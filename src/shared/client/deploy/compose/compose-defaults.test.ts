import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { serviceSpecOf, withKeptDefaults } from '../../../docker-api/from-docker.ts';
import { serviceJson, serviceJsonWithDefaults } from '../../../docker-api/to-docker.ts';
import { DEFAULTS_LABEL, hasComposeDefaults } from '../../../model/compose-defaults.ts';
import { EXPOSE_LABEL } from '../../../model/networks/named-places.ts';
import {
  startsFirstByDefault,
  rollsBackByDefault,
  updateConfigOf,
} from '../../../model/services/routed-updates.ts';
import { containerOf, withUpdate } from '../../../spec/edit.ts';
import { Service } from '../../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { UpdateConfigFailureAction, UpdateConfigUpdateOrder } from '../../../wire/gen/types.ts';
import type { Cluster } from '../../cluster.ts';
import { deployFile, storedSpec } from '../testing/compose-project.ts';

async function inCluster(run: (cluster: Cluster) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket();
  await withCluster(socket.path, run);
}

const isCompose = async (cluster: Cluster, key: string) =>
  hasComposeDefaults((await storedSpec(cluster, key)).annotations);

test("[MNG1] only a new service gets Compose's defaults, and an older one is left unchanged", () =>
  inCluster(async (cluster) => {
    await deployFile(cluster, { services: { old: { image: 'a' } } }, { isOlder: true });
    const services = { old: { image: 'a' }, new: { image: 'a' } };
    const { changes } = await deployFile(cluster, { services });
    assert.equal(changes.find(({ name }) => name === 's_old')?.action, 'unchanged');
    assert.equal(await isCompose(cluster, 'new'), true);
    await deployFile(cluster, { services: { old: { image: 'b' }, new: { image: 'b' } } });
    assert.equal(await isCompose(cluster, 'old'), false);
    assert.equal(await isCompose(cluster, 'new'), true);
  }));

const withLabel = (value: string) => ({
  services: { web: { image: 'a', deploy: { labels: { [DEFAULTS_LABEL]: value } } } },
});

test('[MNG1] [MNG2] the label in the file decides', () =>
  inCluster(async (cluster) => {
    assert.equal((await deployFile(cluster, withLabel('swarm'))).differences, undefined);
    assert.equal(await isCompose(cluster, 'web'), false);
    await deployFile(cluster, withLabel('compose'));
    assert.equal(await isCompose(cluster, 'web'), true);
    assert.deepEqual((await deployFile(cluster, withLabel('compose'))).steps, []);
  }));

test('[MNG3] a difference is named by the deploy that brings it about', () =>
  inCluster(async (cluster) => {
    const named = async (image: string) => {
      const file = { services: { web: { image } } };
      const { differences = [] } = await deployFile(cluster, file, { isOlder: true });
      return differences.find(({ code }) => code === 'swarm-defaults')?.services;
    };
    assert.deepEqual(await named('a'), ['s_web']);
    assert.equal(await named('b'), undefined);
  }));

test('[MNG92] the plan names the time zone of a new schedule that has none', () =>
  inCluster(async (cluster) => {
    const notes = async (schedule: string, image: string) => {
      const report = { image, environment: { TZ: 'Asia/Tokyo' }, 'x-skein': { schedule } };
      return (await deployFile(cluster, { services: { report } })).notes;
    };
    assert.match(String(await notes('0 3 * * *', 'a')), /schedule of s_report is in UTC/);
    assert.equal(await notes('0 3 * * *', 'b'), undefined);
    assert.equal(await notes('CRON_TZ=Asia/Tokyo 0 3 * * *', 'b'), undefined);
  }));

test('[MNG3] the plan says once that replicas share an address', () =>
  inCluster(async (cluster) => {
    await cluster.control.CreateNetwork({ spec: { annotations: { name: 'host' } } });
    const named = async (replicas: number) => {
      const web = { image: 'a', deploy: { replicas } };
      const direct = { image: 'a', deploy: { replicas, endpoint_mode: 'dnsrr' } };
      const services = { web, direct, host: { ...web, network_mode: 'host' } };
      const { differences = [] } = await deployFile(cluster, { services });
      return differences.find(({ text }) => text.includes('tasks.SERVICE'))?.services;
    };
    assert.equal(await named(1), undefined);
    assert.deepEqual(await named(2), ['s_web']);
    assert.equal(await named(3), undefined);
  }));

test('[MNG3] [VIP17] the plan names the servers that a Sentinel may count twice, once', () =>
  inCluster(async (cluster) => {
    const named = async (image: string) => {
      const command = '--replicaof db 6379';
      const mode = 'REDIS_REPLICATION_MODE=slave';
      const services = {
        sentinel: { image, command: 'redis-server /s.conf --sentinel monitor m db 6379 2' },
        saving: { image, command: 'redis-sentinel /data/s.conf', volumes: ['/srv/s:/data'] },
        client: { image, command: 'app --sentinel-host sentinel' },
        db: { image },
        direct: { image, command, deploy: { endpoint_mode: 'dnsrr' } },
        labelled: { image, command, deploy: { labels: ['com.skein.peer=true'] } },
        'by-image': { image: 'valkey/valkey', command },
        'by-command': { image, command: `redis-server ${command}` },
        'by-port': { image, command, ports: ['6380:6379'] },
        'redis-by-name': { image, command },
        scaled: { image: 'redis', command, scale: 2 },
        bitnami: { image: 'bitnami/redis', environment: [mode] },
        announced: { image: 'bitnami/redis', environment: [mode, 'REDIS_REPLICA_IP=announced'] },
      };
      const { differences = [] } = await deployFile(cluster, { services });
      return differences
        .filter(({ text }) => text.includes('Sentinel'))
        .map((one) => `${one.code} ${one.services.join()}`);
    };
    assert.deepEqual(await named('a'), [
      'two-addresses s_db',
      'announced-address s_bitnami',
      'monitored-replicas s_scaled',
      'saved-addresses s_saving',
    ]);
    assert.deepEqual(await named('b'), []);
  }));

test('[MNG3] the plan names a node of a Redis Cluster that announces no lasting address', () =>
  inCluster(async (cluster) => {
    const command = 'redis-server --cluster-enabled yes';
    const services = {
      plain: { image: 'redis', command },
      named: { image: 'redis', command: `${command} --cluster-preferred-endpoint-type hostname` },
      cache: { image: 'redis' },
      ...Object.fromEntries(
        ['a', 'b', 'c'].map((name) => [name, { image: 'redis', command: '/r.conf' }]),
      ),
    };
    const { differences = [] } = await deployFile(cluster, { services });
    assert.deepEqual(
      differences.find(({ code }) => code === 'stored-address')?.services.toSorted(),
      ['s_a', 's_b', 's_c', 's_plain'],
    );
  }));

test("[MNG65] a proxy's site exposes its ports", () =>
  inCluster(async (cluster) => {
    const plain = { image: 'a', expose: [3000, '53/udp', '4000-4010'], ports: [9000] };
    const site = { ...plain, labels: ['traefik.enable=true'] };
    await deployFile(cluster, { services: { plain, site } });
    const { labels } = containerOf(await storedSpec(cluster, 'site'));
    assert.deepEqual(
      [labels['com.docker.compose.project'], labels['com.docker.compose.service']],
      ['s', 'site'],
    );
    const exposed = async (key: string) =>
      containerOf(await storedSpec(cluster, key)).labels[EXPOSE_LABEL];
    assert.deepEqual(
      [await exposed('plain'), await exposed('site')],
      [undefined, '3000,4000,9000'],
    );
  }));

test("[MNG90] an empty entrypoint removes the image's, also as a service's only change", () =>
  inCluster(async (cluster) => {
    const commandOf = async (key: string) => containerOf(await storedSpec(cluster, key)).command;
    const text = { image: 'a', entrypoint: '' };
    await deployFile(cluster, { services: { text, web: { image: 'a', entrypoint: null } } });
    assert.deepEqual([await commandOf('text'), await commandOf('web')], [[''], []]);
    await deployFile(cluster, { services: { text, web: { image: 'a', entrypoint: [] } } });
    assert.deepEqual(await commandOf('web'), ['']);
  }));

test("[MNG91] a variable without a value unsets the image's, also as a service's only change", () =>
  inCluster(async (cluster) => {
    const deploy = (image: string, environment: object) =>
      deployFile(cluster, { services: { web: { image, environment } } });
    const stored = async () => containerOf(await storedSpec(cluster, 'web')).env;
    await deploy('a', ['EMPTY=']);
    assert.match(JSON.stringify(await deploy('a', ['EMPTY=', 'B'])), /env: unset B/);
    assert.deepEqual(await stored(), ['EMPTY=', 'B']);
    await deploy('b', ['EMPTY=', 'B', 'A']);
    assert.deepEqual(await stored(), ['EMPTY=', 'A', 'B']);
    const again = await deploy('b', { A: null, B: null, EMPTY: '' });
    assert.deepEqual([again.steps, again.warnings], [[], undefined]);
  }));

test('[MNG50] the plan says that the path of a device or a login session is not created', () =>
  inCluster(async (cluster) => {
    const created = {
      type: 'bind',
      source: '/dev/dri',
      target: '/a',
      bind: { create_host_path: true },
    };
    const services = {
      device: { image: 'a', volumes: ['/dev/dri:/a'] },
      session: { image: 'a', volumes: ['/run/user/1000/pulse:/a'] },
      other: { image: 'a', volumes: [created, '/run/mysqld:/b', '/dev/:/c'] },
    };
    const { differences = [] } = await deployFile(cluster, { services });
    const found = differences.find(({ code }) => code === 'source-not-created');
    assert.deepEqual(found?.services, ['s_device', 's_session']);
  }));

const updated = (config: object, image = 'a') => ({ image, deploy: { update_config: config } });

test('[SVC90] a service without a route is rolled back by default, unless it names an action', () =>
  inCluster(async (cluster) => {
    const services = {
      plain: { image: 'a' },
      partial: updated({ parallelism: 2 }),
      paused: updated({ failure_action: 'pause' }),
      named: updated({ failure_action: 'rollback' }),
      swarm: withLabel('swarm').services.web,
    };
    await deployFile(cluster, { services });
    const byDefault = [];
    for (const key of Object.keys(services))
      if (rollsBackByDefault(await storedSpec(cluster, key))) byDefault.push(key);
    assert.deepEqual(byDefault, ['plain', 'partial']);
    assert.deepEqual((await deployFile(cluster, { services })).steps, []);
  }));

test('[SVC90] a failure action that is removed from the file gives way to the default', () =>
  inCluster(async (cluster) => {
    const deploy = (api: object) => deployFile(cluster, { services: { api } });
    await deploy(updated({ parallelism: 2, failure_action: 'pause' }));
    await deploy(updated({ parallelism: 2 }));
    assert.ok(rollsBackByDefault(await storedSpec(cluster, 'api')));
  }));

const SERVERS = [
  { build: '.', expose: [80] },
  { 'x-skein': { routes: [{ host: 'a.test', port: 80 }] } },
];

function overlapsByDefault(spec: ServiceSpec): boolean {
  return startsFirstByDefault(spec, updateConfigOf(spec, 'update'));
}

test('[SVC94] an update config without an order has the default one', async () => {
  for (const more of SERVERS) {
    for (const config of [{ failure_action: 'pause' }, { parallelism: 2 }]) {
      await inCluster(async (cluster) => {
        const deploy = async (api: object) => {
          const { steps } = await deployFile(cluster, { services: { api: { ...api, ...more } } });
          const overlaps = overlapsByDefault(await storedSpec(cluster, 'api'));
          return `${steps.length > 0 ? 'changed' : 'unchanged'}, ${overlaps ? 'default' : 'stop-first'}`;
        };
        const named = { ...config, order: 'stop-first' };
        assert.equal(await deploy(updated(named)), 'changed, stop-first');
        assert.equal(await deploy(updated(config)), 'changed, default');
        assert.equal(await deploy(updated(config, 'b')), 'changed, default');
        assert.equal(await deploy(updated(config, 'b')), 'unchanged, default');

        const spec = await storedSpec(cluster, 'api');
        const order = UpdateConfigUpdateOrder.STOP_FIRST;
        assert.ok(overlapsByDefault(withUpdate(spec, 'update', { parallelism: 3 })));
        assert.ok(!overlapsByDefault(withUpdate(spec, 'update', { order })));

        const body: unknown = JSON.parse(
          JSON.stringify(serviceJson({ ...Service.create(), spec })['Spec']),
        );
        const sent = serviceSpecOf(body, { version: Infinity, stored: spec });
        for (const json of [body, {}])
          assert.ok(overlapsByDefault(withKeptDefaults(sent, spec, json)));
        assert.ok(
          !overlapsByDefault(
            withKeptDefaults(sent, spec, { UpdateConfig: { Order: 'stop-first' } }),
          ),
        );

        assert.equal(await deploy(updated(named, 'b')), 'changed, stop-first');
        const withData = { ...updated(config), volumes: ['/srv/a:/data'] };
        assert.equal(await deploy(withData), 'changed, stop-first');
      });
    }
  }
});

function updateSettings(spec: ServiceSpec) {
  const { parallelism, monitor } = updateConfigOf(spec, 'update') ?? assert.fail();
  return {
    parallelism,
    monitor,
    rollsBack: rollsBackByDefault(spec),
    overlaps: overlapsByDefault(spec),
  };
}

test('[SVC97] changing one update setting keeps the other defaults, from either CLI', async () => {
  for (const more of SERVERS) {
    await inCluster(async (cluster) => {
      await deployFile(cluster, { services: { api: { image: 'a', ...more } } });
      const stored = await storedSpec(cluster, 'api');
      const defaults = { parallelism: 1, monitor: undefined, rollsBack: true, overlaps: true };
      const cases = [
        [
          { Order: 'stop-first' },
          { order: UpdateConfigUpdateOrder.STOP_FIRST },
          { overlaps: false },
        ],
        [{ Parallelism: 3 }, { parallelism: 3 }, { parallelism: 3 }],
        [
          { FailureAction: 'pause' },
          { failureAction: UpdateConfigFailureAction.PAUSE },
          { rollsBack: false },
        ],
      ] as const;
      for (const inspect of [serviceJson, serviceJsonWithDefaults]) {
        const text = JSON.stringify(inspect({ ...Service.create(), spec: stored })['Spec']);
        assert.match(
          text,
          /"UpdateConfig":\{"Parallelism":1,"FailureAction":"rollback"[^}]*"Order":""/,
        );
        const sendBack = (fields: object): ServiceSpec => {
          const body: unknown = JSON.parse(text, (key, value: unknown) =>
            key === 'UpdateConfig' ? Object.assign({}, value, fields) : value,
          );
          return withKeptDefaults(serviceSpecOf(body, { version: Infinity, stored }), stored, body);
        };
        const { update, rollback, annotations } = sendBack({});
        assert.deepEqual(
          [update, rollback, annotations],
          [undefined, undefined, stored.annotations],
        );
        for (const [fields, change, expected] of cases) {
          for (const spec of [sendBack(fields), withUpdate(stored, 'update', change)])
            assert.deepEqual(updateSettings(spec), { ...defaults, ...expected });
        }
      }
    });
  }
});
