import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NetworkGrant, ToAllocator } from '../../../shared/lanes/allocation.ts';
import { Allocator } from './allocator.ts';

const [A, B] = ['10.5.0.2/24', '10.5.0.3/24'];
const grant: NetworkGrant = {
  configs: [
    { subnet: '10.5.0.0/24', range: '', gateway: '10.5.0.1', reserved: ['10.5.0.2', '10.5.0.3'] },
  ],
  vxlans: '4096',
};
const network: ToAllocator = {
  t: 'network',
  network: 1,
  name: 'n',
  ingress: false,
  asked: grant,
  granted: grant,
};

const service = (handle: number, fixed?: string, held?: string): ToAllocator => ({
  t: 'service',
  service: handle,
  revision: 1,
  name: `s${handle}`,
  wantsVips: true,
  networks: [1],
  ports: [],
  fixedVips: fixed === undefined ? [] : [{ network: 1, address: fixed }],
  heldVips: held === undefined ? [] : [{ network: 1, address: held }],
  heldPorts: [],
});

/** The virtual IPs that the turn reports, by service. */
function turn(allocator: Allocator, ...messages: readonly ToAllocator[]) {
  const answers = allocator.step([...messages, { t: 'turn', turn: 1 }]);
  assert.ok(answers.every(({ t }) => t !== 'notice'));
  return Object.fromEntries(
    answers.flatMap((each) =>
      each.t === 'service' ? [[each.service, each.vips[0]?.address]] : [],
    ),
  );
}

test('[AL33] services get their fixed virtual IPs, and can swap them', () => {
  const allocator = new Allocator();
  assert.deepEqual(turn(allocator, network, service(3), service(1, A), service(2, B)), {
    1: A,
    2: B,
    3: '10.5.0.4/24',
  });
  assert.deepEqual(turn(allocator, service(1, B)), { 1: '10.5.0.5/24' });
  assert.deepEqual(turn(allocator, service(2, A)), { 1: B, 2: A });
});

test('[AL33] a fixed virtual IP survives a restart, and passes on when its service is removed', () => {
  const allocator = new Allocator();
  assert.deepEqual(turn(allocator, network, service(2, A), service(1, A, A)), {
    1: A,
    2: '10.5.0.4/24',
  });
  assert.deepEqual(turn(allocator, { t: 'serviceGone', service: 1 }), { 2: A });
});

test('[AL47] a service that is created again gets its former virtual IP, if that is free', () => {
  const allocator = new Allocator();
  const gone = { t: 'serviceGone', service: 1 } as const;
  const former = '10.5.0.4/24';
  assert.deepEqual(turn(allocator, network, service(1)), { 1: former });
  assert.deepEqual(turn(allocator, gone, service(2)), { 2: '10.5.0.5/24' });
  assert.deepEqual(turn(allocator, service(1), service(3)), { 1: former, 3: '10.5.0.6/24' });
  turn(allocator, gone, service(4, undefined, former));
  assert.deepEqual(turn(allocator, service(1)), { 1: '10.5.0.7/24' });
});
