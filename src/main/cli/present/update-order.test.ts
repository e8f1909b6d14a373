import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Service } from '../../../shared/wire/gen/objects.ts';
import { prettyService } from './pretty-service.ts';

function textOf(labels: Record<string, string>, update?: { parallelism: number }): string {
  const annotations = { labels: { 'com.skein.defaults': 'compose', ...labels } };
  const service = Service.create({
    spec: { annotations, update, mode: { case: 'global', value: {} } },
  });
  return prettyService(service, { networks: [], nowMs: 0, showsDefaults: true });
}

test('[SVC91] inspect says when the order is decided per task', () => {
  assert.match(textOf({}), /Update order:\s+per task.*Rollback order:\s+per task/s);
  assert.match(textOf({}, { parallelism: 1 }), /Update order:\s+stop-first/);
  assert.match(textOf({ 'com.skein.start-timeout': '0s' }), /Update order:\s+stop-first/);
});
