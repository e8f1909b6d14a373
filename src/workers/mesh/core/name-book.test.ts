import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NamedTask } from '../../../shared/model/named-tasks.ts';
import { NeighbourPlace } from '../../../shared/wire/gen/routes.ts';
import { NameBook, REMEMBER_MS } from './name-book.ts';

const SUBNETS: Readonly<Record<string, number>> = { back: 1, front: 2, 'a.closed': 3 };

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
  const book = new NameBook();
  book.tell(task(99, 'client', { networks, alias: 'client' }));
  const client = { networkId: 'back-id', from: '10.0.1.99' };
  return { book, client, find: (name: string, nowMs = 0) => book.find(client, name, nowMs) };
}

test('[NAM1] a service name resolves to the healthy tasks of all nodes', () => {
  const { book, find } = setUp();
  book.tell(task(1, 'web'));
  book.tell(task(2, 'web', { isHealthy: false }));
  book.tellOthers([task(3, 'web'), task(4, 'db', { alias: 'sql' })], 0);
  for (const name of ['web', 'Tasks.WEB', 'alias', 'tasks.alias', 'web.back', 'tasks.alias.BACK']) {
    assert.deepEqual(find(name), ['10.0.1.1', '10.0.1.3'], name);
  }
  for (const name of ['web.front', 'web.', 'back', 'tasks.tasks.web', 'tasks.host-1']) {
    assert.equal(find(name), undefined, name);
  }
  book.drain('t1');
  book.tell(task(1, 'web'));
  assert.deepEqual(find('web'), ['10.0.1.3'], 'a draining task does not come back');
});

test('[NAM1] tasks.ALIAS includes tasks that an older leader sent', () => {
  const { book, client, find } = setUp();
  const names = ['alias', 'web', 'tasks.web'];
  const place = NeighbourPlace.create({ networkId: 'back-id', addresses: ['10.0.1.2'], names });
  book.tell(task(1, 'web'));
  book.tellOthers([{ taskId: 't2', isHealthy: true, places: [place] }], 0);
  assert.deepEqual(find('tasks.alias'), ['10.0.1.1', '10.0.1.2']);
  assert.equal(book.nameOf(client, '10.0.1.2'), undefined);
});

test('[NAM1] a remote task whose place is unchanged follows its health', () => {
  const { book, find } = setUp();
  const remote = task(1, 'web');
  book.tellOthers([remote], 0);
  book.tellOthers([{ ...remote, isHealthy: false }], 0);
  assert.deepEqual(find('web'), []);
  book.tellOthers([remote], 0);
  assert.deepEqual(find('web'), ['10.0.1.1']);
});

test('[NAM1] names and aliases resolve to a virtual IP only while it is served', () => {
  const { book, find } = setUp();
  const served = new Map([['back-id/web-id', '10.0.1.200']]);
  book.setVirtualIps((networkId, serviceId) => served.get(`${networkId}/${serviceId}`));
  book.tell(task(1, 'web'));
  book.tell(task(2, 'web'));
  for (const name of ['web', 'alias', 'web.back']) assert.deepEqual(find(name), ['10.0.1.200']);
  assert.deepEqual(find('tasks.alias'), ['10.0.1.1', '10.0.1.2']);
  assert.deepEqual(find('host-2'), ['10.0.1.2']);
  book.gone('t1', 0);
  book.drain('t2');
  assert.deepEqual([find('web'), find('tasks.web')], [['10.0.1.200'], []]);
  book.gone('t2', 0);
  assert.deepEqual(find('web'), ['10.0.1.200'], 'until the replacement is there');
  book.tell(task(3, 'web'));
  served.clear();
  assert.deepEqual(find('web'), ['10.0.1.3']);
});

test('[NAM1] an alias of two services leaves out the one without a healthy task', () => {
  const { book, find } = setUp();
  book.setVirtualIps((_, serviceId) => (serviceId === 'blue-id' ? '10.0.1.200' : undefined));
  book.tell(task(1, 'blue'));
  book.tell(task(2, 'green'));
  assert.deepEqual(find('alias'), ['10.0.1.200', '10.0.1.2']);
  book.drain('t1');
  assert.deepEqual(find('alias'), ['10.0.1.2']);
});

test('[NAM2] a container resolves the names of its own networks only', () => {
  const [one, both] = [setUp(), setUp(['back', 'front'])];
  for (const { book } of [one, both]) book.tell(task(2, 'db', { networks: ['front'] }));
  for (const name of ['db', 'db.front', 'host-2']) {
    assert.equal(one.find(name), undefined);
    assert.deepEqual(both.find(name), ['10.0.2.2']);
  }
  assert.equal(one.book.nameOf(one.client, '10.0.2.2'), undefined);
  assert.equal(both.book.find({ ...both.client, from: '10.0.1.77' }, 'db', 0), undefined);
});

test('[NAM3] a name stays known, without an address, until the next task comes', () => {
  const { book, find } = setUp();
  assert.equal(find('web'), undefined);
  book.tell(task(1, 'web'));
  book.drain('t1');
  assert.deepEqual(find('web'), []);
  book.gone('t1', 0);
  assert.deepEqual(find('web', REMEMBER_MS - 1), []);
  assert.equal(find('web', REMEMBER_MS), undefined);
  book.tellOthers([task(2, 'web')], REMEMBER_MS);
  book.tellOthers([], REMEMBER_MS);
  assert.deepEqual(find('tasks.web', REMEMBER_MS + 1), []);
});

test('[NAM7] of several networks the first by name answers, and internal ones come last', () => {
  const { book, find } = setUp(['front', 'a.closed', 'back']);
  book.tell(task(3, 'third', { networks: ['a.closed'] }));
  book.tell(task(2, 'second', { networks: ['front'] }));
  assert.deepEqual(find('alias'), ['10.0.2.2']);
  book.tell(task(1, 'first'));
  assert.deepEqual(find('alias'), ['10.0.1.1']);
  assert.deepEqual(find('alias.a.closed'), ['10.0.3.3']);
  book.drain('t1');
  assert.deepEqual(find('alias'), [], 'another service does not fill in during an update');
  book.tell(task(4, 'first', { networks: ['front'], alias: 'other' }));
  assert.deepEqual(find('first'), ['10.0.2.4'], 'the service itself has moved to another network');
});

test('[NAM8] a task resolves by its own names and in reverse, also before it is healthy', () => {
  const { book, client, find } = setUp();
  book.tellOthers([task(1, 'web', { isHealthy: false })], 0);
  for (const name of ['host-1', 'HOST-1.back', 'web.1.t1', 'web.1.t1.back']) {
    assert.deepEqual(find(name), ['10.0.1.1'], name);
  }
  assert.equal(book.nameOf(client, '10.0.1.1'), 'web.1.t1.back');
  book.tell(task(2, 'web', { hostname: 'host-1' }));
  assert.deepEqual(find('host-1'), ['10.0.1.2'], 'a healthy task with the same hostname wins');
  book.tellOthers([], 0);
  assert.deepEqual([find('web.1.t1'), book.nameOf(client, '10.0.1.1')], [undefined, undefined]);
});
