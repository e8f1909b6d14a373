import assert from 'node:assert/strict';
import { test } from 'node:test';
import { metricsEndpointOf } from '../../model/monitoring/metrics.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { one, readCompose, withFiles } from '../testing/compose.ts';

const specOf = (extension: string): ServiceSpec =>
  one(readCompose([`services: { a: { image: a, x-skein: { ${extension} } } }`], withFiles({})));

const endpointOf = (value: string): unknown =>
  metricsEndpointOf(specOf(`metrics: ${value}`).annotations.labels);

test('[MET4] x-skein.metrics sets service labels, and leaves the task as it is', () => {
  assert.deepEqual(endpointOf('{ port: 9100 }'), { port: 9100, path: '/metrics' });
  assert.deepEqual(endpointOf('{ port: 65535, path: "/m?a=b" }'), { port: 65_535, path: '/m?a=b' });
  assert.deepEqual(specOf('metrics: { port: 9100 }').task, specOf('').task);
});

test('[MET4] x-skein.metrics needs a port, and a path that is only a path', () => {
  for (const [value, message] of [
    ['{ path: /m }', /"port" is missing/],
    ['{ port: 0 }', /a port from 1 to 65535/],
    ['{ port: 65536 }', /a port from 1 to 65535/],
    ['{ port: 80, path: m }', /a URL path/],
    ['{ port: 80, path: "/a b" }', /a URL path/],
    [String.raw`{ port: 80, path: "/a\r\nHost: b" }`, /a URL path/],
  ] as const) {
    assert.throws(() => endpointOf(value), message);
  }
});
