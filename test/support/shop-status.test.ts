import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reasonsIn, type TaskRow } from './shop/status.ts';

const task = (service: string, fields: Partial<TaskRow> = {}): TaskRow => ({
  name: `${service}.1`,
  service,
  node: 'h2',
  nodeState: 'ready',
  nodeMessage: '',
  desiredState: 'running',
  state: 'running',
  error: '',
  containerId: null,
  ...fields,
});

const failed = { desiredState: 'shutdown', state: 'failed', error: 'non-zero exit (137)' };

test('an outage is not explained by old failures, a single replica, Redis or a bare "pending"', () => {
  for (const tasks of [
    [task('shop_db'), task('shop_db', failed)],
    [task('shop_web'), task('shop_web', { state: 'starting' })],
    [task('shop_redis', { nodeState: 'down' })],
    [task('shop_db', { state: 'pending', node: null, nodeState: null })],
  ]) {
    assert.deepEqual(reasonsIn(tasks), []);
  }
});

test('an outage is explained by a needed service whose task starts, waits or is unreachable', () => {
  for (const fields of [
    { state: 'starting' },
    { state: 'pending', error: 'waiting for a volume' },
    { nodeState: 'down' },
    { nodeState: 'unknown', nodeMessage: 'Docker Engine is down: connection refused' },
    { desiredState: 'ready', state: 'ready' },
  ]) {
    const tasks = [task('shop_web'), task('shop_db', fields), task('shop_db', failed)];
    assert.equal(reasonsIn(tasks).length, 1);
  }
});
