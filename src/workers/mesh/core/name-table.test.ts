import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NamedTask } from '../../../shared/model/networks/named-tasks.ts';
import { NeighbourPlace } from '../../../shared/wire/gen/routes.ts';
import { NameTable, REMEMBER_MS } from './name-table.ts';

const HASHED = 's_meet-jitsi-5c772711';
const SUBNETS: Readonly<Record<string, number>> = { back: 1, front: 2, 'a.closed': 3, [HASHED]: 4 };

/** Task `number` of a service. It has the address 10.0.SUBNET.number on each of its networks. */
const task = (
  number: number,
  service: string,
  { isHealthy = true, networks = ['back'], alias = 'alias', hostname = `host-${number}` } = {},
): NamedTask => ({
  taskId: `t${number}`,
  isHealthy,
  places: networks.map((network) =>
    NeighbourPlace.create({
      networkId: `${network}-id`,
      networkName: network,
      isInternal: network === 'a.closed',
      addresses: [`10.0.${SUBNETS[network]}.${number}`],
      serviceId: `${service}-id`,
      names: [service, `tasks.${service}`, alias, `tasks.${alias}`],
      taskNames: [`${service}.${number}.t${number}`, hostname],
    }),
  ),
});

/** A book with one client, which is on the given networks and sends its queries to `back`. */
function setUp(networks = ['back']) {
  const table = new NameTable();
  table.update(task(99, 'client', { networks, alias: 'client' }));
  const client = { networkId: 'back-id', from: '10.0.1.99' };
  return { table, client, find: (name: string, nowMs = 0) => table.find(client, name, nowMs) };
}

test('[NAM1] [NAM22] a service name resolves to the healthy tasks of all nodes', () => {
  const { table, find } = setUp();
  table.update(task(1, 'web'));
  table.update(task(2, 'web', { isHealthy: false }));
  table.updateOthers([task(3, 'web'), task(4, 'db', { alias: 'sql' })], 0);
  for (const name of ['web', 'Tasks.WEB', 'alias', 'tasks.alias', 'web.back', 'tasks.alias.BACK']) {
    assert.deepEqual(find(name), ['10.0.1.1', '10.0.1.3'], name);
  }
  for (const name of ['web.front', 'web.', 'back', 'tasks.tasks.web', 'tasks.host-1']) {
    assert.equal(find(name), undefined, name);
  }
  table.drain('t1');
  table.update(task(1, 'web'));
  assert.deepEqual(find('web'), ['10.0.1.3'], 'a draining task does not come back');
});

test('[NAM22] a network that is stored with a hash is also a suffix under its name in Compose', () => {
  const { table, find } = setUp(['back', HASHED]);
  table.update(task(1, 'web', { networks: [HASHED], alias: 'xmpp.meet.jitsi' }));
  for (const host of ['web', 'tasks.web', 'xmpp.meet.jitsi'])
    for (const suffix of ['', '.s_meet.jitsi', '.S_Meet.Jitsi', `.${HASHED}`])
      assert.deepEqual(find(host + suffix), ['10.0.4.1'], host + suffix);
  for (const name of ['web.meet.jitsi', 'web.s_meet-jitsi', 's_meet.jitsi'])
    assert.equal(find(name), undefined, name);
});

test('[NAM1] tasks.ALIAS includes tasks that an older leader sent', () => {
  const { table, client, find } = setUp();
  const names = ['alias', 'web', 'tasks.web'];
  const place = NeighbourPlace.create({ networkId: 'back-id', addresses: ['10.0.1.2'], names });
  table.update(task(1, 'web'));
  table.updateOthers([{ taskId: 't2', isHealthy: true, places: [place] }], 0);
  assert.deepEqual(find('tasks.alias'), ['10.0.1.1', '10.0.1.2']);
  assert.equal(table.nameOf(client, '10.0.1.2'), undefined);
});

test('[NAM1] a remote task whose place is unchanged follows its health', () => {
  const { table, find } = setUp();
  const remote = task(1, 'web');
  table.updateOthers([remote], 0);
  table.updateOthers([{ ...remote, isHealthy: false }], 0);
  assert.deepEqual(find('web'), []);
  table.updateOthers([remote], 0);
  assert.deepEqual(find('web'), ['10.0.1.1']);
});

test('[NAM21] names and aliases resolve to a virtual IP only while it is served', () => {
  const { table, find } = setUp();
  const served = new Map([['back-id/web-id', '10.0.1.200']]);
  table.setVirtualIps((networkId, serviceId) => served.get(`${networkId}/${serviceId}`));
  table.update(task(1, 'web'));
  table.update(task(2, 'web'));
  for (const name of ['web', 'alias', 'web.back']) assert.deepEqual(find(name), ['10.0.1.200']);
  assert.deepEqual(find('tasks.alias'), ['10.0.1.1', '10.0.1.2']);
  assert.deepEqual(find('host-2'), ['10.0.1.2']);
  table.gone('t1', 0);
  table.drain('t2');
  assert.deepEqual([find('web'), find('tasks.web')], [['10.0.1.200'], []]);
  table.gone('t2', 0);
  assert.deepEqual(find('web'), ['10.0.1.200'], 'until the replacement is there');
  table.update(task(3, 'web'));
  served.clear();
  assert.deepEqual(find('web'), ['10.0.1.3']);
});

test('[NAM21] an alias of two services leaves out the one without a healthy task', () => {
  const { table, find } = setUp();
  table.setVirtualIps((_, serviceId) => (serviceId === 'blue-id' ? '10.0.1.200' : undefined));
  table.update(task(1, 'blue'));
  table.update(task(2, 'green'));
  assert.deepEqual(find('alias'), ['10.0.1.200', '10.0.1.2']);
  table.drain('t1');
  assert.deepEqual(find('alias'), ['10.0.1.2']);
});

test('[NAM2] a container resolves the names of its own networks only', () => {
  const [one, both] = [setUp(), setUp(['back', 'front'])];
  for (const { table } of [one, both]) table.update(task(2, 'db', { networks: ['front'] }));
  for (const name of ['db', 'db.front', 'host-2']) {
    assert.equal(one.find(name), undefined);
    assert.deepEqual(both.find(name), ['10.0.2.2']);
  }
  assert.equal(one.table.nameOf(one.client, '10.0.2.2'), undefined);
  assert.equal(both.table.find({ ...both.client, from: '10.0.1.77' }, 'db', 0), undefined);
});

test('[NAM3] a name stays known, without an address, until the next task comes', () => {
  const { table, find } = setUp();
  assert.equal(find('web'), undefined);
  table.update(task(1, 'web'));
  table.drain('t1');
  assert.deepEqual(find('web'), []);
  table.gone('t1', 0);
  assert.deepEqual(find('web', REMEMBER_MS - 1), []);
  assert.equal(find('web', REMEMBER_MS), undefined);
  table.updateOthers([task(2, 'web')], REMEMBER_MS);
  table.updateOthers([], REMEMBER_MS);
  assert.deepEqual(find('tasks.web', REMEMBER_MS + 1), []);
});

test('[NAM7] of several networks the first by name answers, and internal ones come last', () => {
  const { table, find } = setUp(['front', 'a.closed', 'back']);
  table.update(task(3, 'third', { networks: ['a.closed'] }));
  table.update(task(2, 'second', { networks: ['front'] }));
  assert.deepEqual(find('alias'), ['10.0.2.2']);
  table.update(task(1, 'first'));
  assert.deepEqual(find('alias'), ['10.0.1.1']);
  assert.deepEqual(find('alias.a.closed'), ['10.0.3.3']);
  table.drain('t1');
  assert.deepEqual(find('alias'), [], 'another service does not fill in during an update');
  table.update(task(4, 'first', { networks: ['front'], alias: 'other' }));
  assert.deepEqual(find('first'), ['10.0.2.4'], 'the service itself has moved to another network');
});

test('[NAM7] a service that gains a network keeps its virtual IP until a task on the new one is healthy', () => {
  const { table, find } = setUp(['back', 'front']);
  table.setVirtualIps((networkId) => (networkId === 'back-id' ? '10.0.1.200' : '10.0.2.200'));
  const next = task(2, 'web', { networks: ['back', 'front'], isHealthy: false });
  table.update(task(1, 'web', { networks: ['front'] }));
  for (const isStarting of [false, true]) {
    table.update({ ...next, isStarting });
    assert.deepEqual(find('web'), ['10.0.2.200']);
  }
  table.update({ ...next, isHealthy: true });
  assert.deepEqual(find('web'), ['10.0.1.200']);
});

test('[NAM8] a task resolves by its own names and in reverse, also before it is healthy', () => {
  const { table, client, find } = setUp();
  table.updateOthers([task(1, 'web', { isHealthy: false })], 0);
  for (const name of ['host-1', 'HOST-1.back', 'web.1.t1', 'web.1.t1.back']) {
    assert.deepEqual(find(name), ['10.0.1.1'], name);
  }
  assert.equal(table.nameOf(client, '10.0.1.1'), 'web.1.t1.back');
  table.update(task(2, 'web', { hostname: 'host-1' }));
  assert.deepEqual(find('host-1'), ['10.0.1.2'], 'a healthy task with the same hostname wins');
  table.updateOthers([], 0);
  assert.deepEqual([find('web.1.t1'), table.nameOf(client, '10.0.1.1')], [undefined, undefined]);
});

const starting = (number: number, service = 'web'): NamedTask => ({
  ...task(number, service, { isHealthy: false }),
  isStarting: true,
});

test('[NAM12] a name leads to starting tasks only while it has no healthy one', () => {
  const { table, client, find } = setUp();
  table.update(starting(1));
  table.updateOthers([starting(2)], 0);
  assert.deepEqual(find('web'), ['10.0.1.1', '10.0.1.2']);
  table.drain('t1');
  assert.deepEqual(table.find(client, 'tasks.alias', 0), ['10.0.1.2']);
  table.updateOthers([starting(2), task(3, 'web')], 0);
  assert.deepEqual(find('web'), ['10.0.1.3']);
});

test('[NAM12] a starting task finds itself, and other clients keep the virtual IP', () => {
  const { table, find } = setUp();
  table.update(starting(1));
  table.updateOthers([task(2, 'web'), task(3, 'db', { alias: 'sql' })], 0);
  const own = (name: string) => table.find({ networkId: 'back-id', from: '10.0.1.1' }, name, 0);
  assert.deepEqual(own('web'), ['10.0.1.1', '10.0.1.2'], 'without a virtual IP');
  table.setVirtualIps((_, serviceId) => `vip of ${serviceId}`);
  for (const name of ['web', 'alias', 'web.back']) assert.deepEqual(own(name), ['10.0.1.1'], name);
  assert.deepEqual(own('tasks.web'), ['10.0.1.1', '10.0.1.2']);
  assert.deepEqual([own('db'), find('web')], [['vip of db-id'], ['vip of web-id']]);
  table.update(task(1, 'web'));
  assert.deepEqual(own('web'), ['vip of web-id']);
});

test("[NAM15] a task finds its own address under its service's names, then those of other replicas", () => {
  const { table, find } = setUp();
  const client = { networkId: 'back-id', from: '10.0.1.1' };
  table.setVirtualIps(() => '10.0.1.200');
  table.update(task(1, 'web'));
  assert.deepEqual(table.find(client, 'web', 0), ['10.0.1.1'], 'the only task, with any defaults');
  const next = task(3, 'web');
  const places = [{ ...next.places[0]!, taskNames: ['web.1.t3'] }];
  table.updateOthers([task(2, 'web'), { ...next, places }], 0);
  for (const isHealthy of [true, false]) {
    table.update({ ...task(1, 'web', { isHealthy }), hasComposeDefaults: true });
    for (const name of ['web', 'alias', 'web.back']) {
      assert.deepEqual(table.find(client, name, 0), ['10.0.1.1', '10.0.1.2']);
      assert.deepEqual(table.preferredAddresses(client, name), ['10.0.1.1']);
    }
  }
  assert.deepEqual(
    [find('web'), table.preferredAddresses(client, 'tasks.web')],
    [['10.0.1.200'], []],
  );
});

test('[NAM8] a virtual IP resolves in reverse to its service', () => {
  const { table, client } = setUp();
  table.setVirtualIps(
    () => undefined,
    () => [{ name: 'web', address: '10.0.1.200' }],
  );
  assert.equal(table.nameOf(client, '10.0.1.200'), 'web.back');
  assert.equal(table.nameOf(client, '10.0.1.201'), undefined);
});
