import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EdgeUpdate } from '../../../shared/wire/gen/edge.ts';
import { RouteChanges } from '../../../shared/wire/gen/routes.ts';
import { TrafficState } from './state.ts';

test('[TRF2] a snapshot has the result of all changes to the tables', () => {
  const state = new TrafficState();
  const table = { routes: [{ host: 'shop.test' }] };
  state.record({ t: 'update', message: EdgeUpdate.encode(EdgeUpdate.create({ table })) });
  for (let step = 0; step <= 5000; step += 1) {
    const changes = { services: [{ id: `s${step}` }], removedServices: [`s${step - 2}`] };
    const routes = RouteChanges.create({ ...changes, complete: step === 0 });
    state.record({ t: 'routes', message: RouteChanges.encode(routes) });
    const update = EdgeUpdate.create({ backendChanges: changes });
    state.record({ t: 'update', message: EdgeUpdate.encode(update) });
  }
  const copy = new TrafficState();
  for (const change of state.snapshot()) copy.record(change);
  const routes = RouteChanges.decode(copy.latest('routes')?.message ?? assert.fail());
  const update = EdgeUpdate.decode(copy.latest('update')?.message ?? assert.fail());
  assert.ok(routes.complete);
  assert.equal(update.table?.routes[0]?.host, 'shop.test');
  for (const services of [routes.services, update.backends?.services ?? []])
    assert.equal(services.map(({ id }) => id).join(), 's4999,s5000');
});
