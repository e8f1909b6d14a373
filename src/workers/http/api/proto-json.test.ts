import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Service } from '../../../shared/wire/gen/objects.ts';
import { encodeRequest } from '../../../shared/client/over-calls.ts';
import { fromJson, toJson } from './proto-json.ts';

const read = (json: unknown): Service =>
  Service.decode(encodeRequest(Service, fromJson(Service.name, json)));

test('[WEB5] a message survives the round trip', () => {
  const container = {
    image: 'busybox',
    init: { value: false },
    stopGracePeriod: { seconds: 1, nanos: 500_000_000 },
    oomScoreAdj: -5,
    labels: Object.fromEntries([['__proto__', 'text']]),
    mounts: [{ type: 1 as const, target: '/a' }],
  };
  const service = Service.create({
    meta: { createdAt: { seconds: 1_700_000_000, nanos: 1 } },
    spec: {
      mode: { case: 'replicated', value: { replicas: 2n ** 64n - 1n } },
      task: { runtime: { case: 'container', value: container } },
    },
    previousSpec: {
      task: { runtime: { case: 'generic', value: { payload: { value: Uint8Array.of(0, 255) } } } },
    },
  });
  const text = JSON.stringify(toJson(Service.name, service));
  const json = JSON.parse(text);
  assert.equal(json.meta.createdAt, '2023-11-14T22:13:20.000000001Z');
  assert.equal(json.spec.replicated.replicas, '18446744073709551615');
  assert.equal(json.spec.task.container.stopGracePeriod, '1.500s');
  assert.equal(json.spec.task.container.mounts[0].type, 'VOLUME');
  assert.equal(json.spec.task.container.init, false);
  assert.deepEqual(Service.encode(read(json)), Service.encode(service));
  assert.equal(read({ pending_delete: true, endpoint: null }).pendingDelete, true);
});

test('[WEB5] an invalid field is named', () => {
  for (const [json, message] of [
    [{ spec: { nmae: 1 } }, /unknown field spec.nmae$/],
    [{ id: 1 }, /: id must be a string$/],
    [{ spec: { replicated: { replicas: -1 } } }, /replicas must be an integer from 0/],
    [{ specVersion: { index: 1.5 } }, /index must be an integer/],
    [{ spec: { replicated: {}, global: {} } }, /global must be the only value of mode/],
    [{ endpoint: { ports: [{ protocol: 'toString' }] } }, /ports\[0\].protocol must be one of TCP/],
    [{ meta: { createdAt: 'today' } }, /createdAt must be a time/],
    [{ spec: { update: { delay: '1m' } } }, /delay must be a number of seconds/],
    [[], /the body must be an object/],
  ] as const) {
    assert.throws(() => read(json), { status: 400, message });
  }
});
