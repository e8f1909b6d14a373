import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { needsOf } from '../../../model/depends-on.ts';
import {
  DOMAIN_NAME_LABEL,
  namedAttachments,
  reportedIdentity,
} from '../../../model/networks/named-places.ts';
import { scopedName, serviceKey } from '../../../model/stack-names.ts';
import { containerOf } from '../../../spec/edit.ts';
import { Task } from '../../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster } from '../../cluster.ts';
import { deployFile, storedSpec } from '../testing/compose-project.ts';

async function inCluster(run: (cluster: Cluster) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket();
  await withCluster(socket.path, run);
}

const specOf = (cluster: Cluster, key: string): Promise<ServiceSpec> =>
  storedSpec(cluster, scopedName('s', key).slice(2));

const taskOf = ({ annotations, task }: ServiceSpec, slot: number): Task =>
  Task.create({
    id: 't',
    slot,
    nodeId: 'n'.repeat(25),
    serviceAnnotations: annotations,
    spec: task,
    networks: [{ network: { id: 'net' } }],
  });

const hostnameOf = (spec: ServiceSpec, slot: number): string =>
  reportedIdentity(taskOf(spec, slot), undefined).hostname;

const image = 'a';
const LONG = 'a-rather-long-name_'.repeat(4);

test('[MNG20] a slot has a valid host name of its own, unless the container needs another', () =>
  inCluster(async (cluster) => {
    await cluster.control.CreateNetwork({ spec: { annotations: { name: 'host' } } });
    const services = {
      My_db: { image, domainname: 'example.test' },
      [`${LONG}1`]: { image },
      [`${LONG}2`]: { image },
      [`${LONG}3`]: { image, deploy: { mode: 'global' } },
      named: { image, hostname: 'mine' },
      host: { image, network_mode: 'host' },
      socket: { image, volumes: ['/var/run/docker.sock:/tmp/docker.sock'] },
      remote: { image, environment: { DOCKER_HOST: 'tcp://proxy:2375' } },
    };
    await deployFile(cluster, { services });
    const name = async (key: string, slot = 1) => hostnameOf(await specOf(cluster, key), slot);
    assert.deepEqual([await name('My_db'), await name('My_db', 2)], ['s-my-db-1', 's-my-db-2']);
    const { labels } = containerOf(await specOf(cluster, 'My_db'));
    assert.equal(labels[DOMAIN_NAME_LABEL], 'example.test');
    const long = [
      await name(`${LONG}1`, 100_000),
      await name(`${LONG}2`, 100_000),
      await name(`${LONG}3`, 0),
    ];
    for (const each of long) assert.match(each, /^[a-z\d][a-z\d-]{0,61}[a-z\d]$/);
    assert.equal(new Set(long).size, 3);
    assert.equal(await name('named'), 'mine');
    for (const key of ['host', 'socket', 'remote']) assert.equal(await name(key), '', key);
    assert.deepEqual((await deployFile(cluster, { services })).steps, []);
  }));

test('[MNG20] [MNG21] [MNG23] an older service gets no new name and no dependency', () =>
  inCluster(async (cluster) => {
    const services = { db: { image }, web: { image, links: ['db'], domainname: 'example.test' } };
    await deployFile(cluster, { services }, { isOlder: true });
    assert.deepEqual((await deployFile(cluster, { services })).steps, []);
    const spec = await specOf(cluster, 'web');
    assert.deepEqual(needsOf(spec.annotations.labels), []);
    const task = taskOf(spec, 1);
    const [place] = namedAttachments(task, reportedIdentity(task, undefined));
    assert.deepEqual(place?.taskNames, ['s_web.1.t']);
  }));

test("[MNG21] Compose's container name is a name of the task, beside its host name", () =>
  inCluster(async (cluster) => {
    await deployFile(cluster, { services: { 'my.db': { image, hostname: 'mine' } } });
    const task = taskOf(await specOf(cluster, 'my.db'), 2);
    const [place] = namedAttachments(task, reportedIdentity(task, undefined));
    assert.deepEqual(place?.taskNames.slice(1), ['mine', 's-my.db-2']);
  }));

test('[MNG22] names that only Compose accepts are stored under derived names', () =>
  inCluster(async (cluster) => {
    const keys = ['a.b', 'a-b', 'end_', `${LONG}1`, `${LONG}2`];
    const service = {
      image,
      networks: ['meet.jitsi', 'named'],
      'x-skein': { start_timeout: '9s' },
    };
    const services = {
      ...Object.fromEntries(keys.map((key) => [key, service])),
      last: { image, depends_on: keys },
    };
    const file = { services, networks: { 'meet.jitsi': {}, named: { name: 'my.net' } } };
    assert.deepEqual((await deployFile(cluster, file)).refusals, []);
    assert.deepEqual((await deployFile(cluster, file)).steps, []);
    const specs = await Promise.all(keys.map((key) => specOf(cluster, key)));
    assert.deepEqual(
      specs.map(({ annotations, task }) => serviceKey(annotations, task.networks)),
      keys,
    );
    for (const { annotations } of specs)
      assert.equal(annotations.labels['com.skein.start-timeout'], '9s');
    const needs = needsOf((await specOf(cluster, 'last')).annotations.labels);
    assert.deepEqual(
      new Set(needs.map(({ name }) => name)),
      new Set(specs.map(({ annotations }) => annotations.name)),
    );
  }));

test('[MNG22] derived names never change, and keep the prefix of their stack', () => {
  assert.equal(scopedName('s', 'a-b'), 's_a-b');
  assert.equal(scopedName('s', 'x'.repeat(61)), `s_${'x'.repeat(61)}`);
  assert.equal(scopedName('s', 'meet.jitsi'), 's_meet-jitsi-5c772711');
  assert.equal(scopedName('a.b', 'web'), 'a.b_web');
  assert.equal(scopedName('s', 'a b'), 's_a b');
});

test('[MNG23] a link is a dependency, unless depends_on asks for more', () =>
  inCluster(async (cluster) => {
    const web = {
      image,
      links: ['db:mysql', 'cache'],
      depends_on: { cache: { condition: 'service_healthy' } },
    };
    await deployFile(cluster, { services: { web, db: { image }, cache: { image } } });
    const needs = needsOf((await specOf(cluster, 'web')).annotations.labels);
    assert.deepEqual(needs.map(({ name, condition }) => `${name} ${condition}`).toSorted(), [
      's_cache healthy',
      's_db started',
    ]);
  }));

test('[MNG24] only services with a health check in the file get its notes', () =>
  inCluster(async (cluster) => {
    const healthcheck = { test: 'true' };
    const services = {
      db: { image, healthcheck },
      web: { image, healthcheck, ports: ['8080:80'] },
      off: { image, healthcheck: { disable: true }, ports: ['8081:80'] },
    };
    const { differences = [] } = await deployFile(cluster, { services });
    const named = (code: string) =>
      differences.find((each) => each.code === code)?.services.toSorted();
    assert.deepEqual(named('unhealthy-replaced'), ['s_db', 's_web']);
    assert.deepEqual(named('waits-for-health'), ['s_web']);
    assert.equal(named('engine-checks'), undefined);
  }));
