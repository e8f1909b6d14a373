import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Mount } from '../../../wire/gen/types.ts';
import type { Init } from '../../../wire/runtime.ts';
import { differencesOf } from './differences.ts';

const withMounts = (...mounts: Init<Mount>[]): ServiceSpec =>
  ServiceSpec.create({ task: { runtime: { case: 'container', value: { mounts } } } });

test('a plan shows all settings that are added, and none that are unset', () => {
  const plain = { source: `/srv/${'a'.repeat(100)}`, target: '/data' };
  const created = { ...plain, bindOptions: { createmountpoint: true } };
  assert.deepEqual(differencesOf(withMounts(plain), withMounts(created)), [
    'mounts.bindOptions.propagation: nothing -> rprivate',
    'mounts.bindOptions.createmountpoint: nothing -> true',
  ]);
  const [added = ''] = differencesOf(withMounts(), withMounts(created));
  assert.partialDeepStrictEqual(JSON.parse(added.replace('mounts: add ', '')), created);
  assert.doesNotMatch(added, /false|null/);
});
