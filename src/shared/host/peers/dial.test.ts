import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import { RouteChanges } from '../../wire/gen/routes.ts';
import { Backends } from './core/backends.ts';
import { Dialler } from './dial.ts';
import { Peers } from './peers.ts';

test('[PEER7] a connection waits for a silent node only while that is listed and no other responds', async (t) => {
  const backends = new Backends(() => 'entry');
  const peers = new Peers(() => undefined);
  const reach = t.mock.method(peers, 'reach', () => Promise.resolve(new PassThrough()));
  const list = (...ids: readonly string[]): void => {
    const tasks = ids.map((nodeId) => ({ nodeId, count: 1 }));
    const services = [{ id: 's', ports: [{ published: 80, target: 80 }], tasks }];
    const nodes = ids.map((id) => ({ id, peer: `${id}:7947` }));
    backends.routes.merge(RouteChanges.create({ complete: true, services, nodes }));
  };
  list('a');
  await new Dialler(backends, peers).anywhere(backends.ports()[0] ?? assert.fail(), () => false);
  const isNeeded = reach.mock.calls[0]?.arguments[2] ?? assert.fail();
  assert.equal(isNeeded(), true);
  list('a', 'b');
  assert.equal(isNeeded(), false, 'another serves');
  peers.silent = new Set(['a', 'b']);
  assert.equal(isNeeded(), true, 'this node is cut off from both');
  list();
  assert.equal(isNeeded(), false, 'the task is fenced');
});
