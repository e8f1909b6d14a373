import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Mount } from '../../../wire/gen/types.ts';
import type { Init } from '../../../wire/runtime.ts';
import { differencesOf } from './differences.ts';

const withMounts = (...mounts: Init<Mount>[]): ServiceSpec =>
  ServiceSpec.create({ task: { runtime: { case: 'container', value: { mounts } } } });

function sending(secretName: string, labels = {}): ServiceSpec {
  return ServiceSpec.create({
    annotations: { labels: { 'com.docker.stack.namespace': 'shop', ...labels } },
    task: { runtime: { case: 'container', value: { secrets: [{ secretName }] } } },
  });
}

test('a plan names neither the secret of a sent file nor the record of skipped jobs', () => {
  const before = sending('shop_file-config-1');
  const after = sending('shop_file-config-2', { 'com.skein.skipped-jobs': 'shop_migrate' });
  assert.deepEqual(differencesOf(before, after), ['sent files: changed']);
  assert.deepEqual(differencesOf(before, before), []);
});

test('a plan shows all settings that are added, and none that are unset', () => {
  const plain = { source: `/srv/${'a'.repeat(100)}`, target: '/data' };
  const created = { ...plain, bindOptions: { createmountpoint: true } };
  assert.deepEqual(differencesOf(withMounts(plain), withMounts(created)), [
    'mounts.bindOptions.propagation: nothing -> rprivate',
    'mounts.bindOptions.createmountpoint: nothing -> true',
  ]);
  const [added = ''] = differencesOf(withMounts(), withMounts(created));
  for (const setting of [
    `source=${plain.source}`,
    'target=/data',
    'bindOptions.createmountpoint=true',
  ])
    assert.ok(added.split(', ').includes(setting), added);
  assert.doesNotMatch(added, /false|null/);
});

test('a plan says in words that a service begins or ceases to wait for a job', () => {
  const labels = { 'com.skein.depends-on.migrate': 'completed' };
  const [free, waiting] = [ServiceSpec.create(), ServiceSpec.create({ annotations: { labels } })];
  assert.deepEqual(differencesOf(waiting, free), ['do not wait for job migrate']);
  assert.deepEqual(differencesOf(free, waiting), ['wait for job migrate']);
});
