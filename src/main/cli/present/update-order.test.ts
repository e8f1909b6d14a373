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

test('[SVC70] inspect shows the default order', () => {
  const built = { 'skein.source': 'build', 'skein.expose': '80' };
  assert.match(textOf(built), /Update order:\s+start-first.*Rollback order:\s+start-first/s);
  assert.match(textOf({}), /Update order:\s+stop-first/);
  assert.match(textOf(built, { parallelism: 1 }), /Update order:\s+stop-first/);
  assert.match(textOf({ ...built, 'com.skein.start-timeout': '0s' }), /Update order:\s+stop-first/);
});
