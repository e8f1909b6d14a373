import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NodeRole } from '../../../../shared/wire/gen/types.ts';
import { RoleWatch } from './role-watch.ts';

const { MANAGER, WORKER } = NodeRole;

test('[NODE9] a node requests a new role when it becomes the desired one, and again when the leader grants it', () => {
  const watch = new RoleWatch();
  assert.equal(watch.receive({ desired: WORKER, observed: WORKER }, WORKER), undefined);
  assert.equal(watch.receive({ desired: MANAGER, observed: WORKER }, WORKER), MANAGER);
  assert.equal(watch.receive({ desired: MANAGER, observed: WORKER }, WORKER), undefined, 'once');
  assert.equal(watch.receive({ desired: MANAGER, observed: MANAGER }, WORKER), MANAGER);
  assert.equal(watch.receive({ desired: MANAGER, observed: MANAGER }, MANAGER), undefined);
  assert.equal(watch.receive({ desired: WORKER, observed: MANAGER }, MANAGER), WORKER);
});

test('[NODE9] a node whose role changed while it was away requests the new role at the first message', () => {
  assert.equal(new RoleWatch().receive({ desired: WORKER, observed: WORKER }, MANAGER), WORKER);
});

test('[NODE9] a node stops requesting a role when the change is taken back', () => {
  const watch = new RoleWatch();
  assert.equal(watch.receive({ desired: MANAGER, observed: WORKER }, WORKER), MANAGER);
  assert.equal(watch.receive({ desired: WORKER, observed: WORKER }, WORKER), WORKER);
  assert.equal(watch.receive({ desired: WORKER, observed: MANAGER }, WORKER), undefined);
});
