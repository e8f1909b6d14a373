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
  assert.deepEqual(differencesOf(waiting, free), ['start without a run of job migrate']);
  assert.deepEqual(differencesOf(free, waiting), ['wait for job migrate']);
});

function withSetting(text: string): ServiceSpec {
  const [key = '', value = ''] = text.split(/=(.*)/s);
  const labels = { [key]: value };
  return ServiceSpec.create({
    annotations: { labels },
    task: { runtime: { case: 'container', value: { env: [text], labels } } },
  });
}

test('[VAL1] a plan hides a value that was written after a colon', () => {
  const other = withSetting('A=1');
  for (const value of ['hunter2', 'hunter2=', 'hunter2==', 'db://u:hunter2@db/app?ssl=true']) {
    const spec = withSetting(`KEY:${value}`);
    for (const lines of [differencesOf(other, spec), differencesOf(spec, other)]) {
      assert.equal(lines.filter((line) => line.includes('KEY:...')).length, 2, lines.join());
      assert.doesNotMatch(lines.join(), /hunter2/);
    }
  }
  assert.ok(differencesOf(other, withSetting('Log:Level=info')).includes('env: add Log:Level'));
});
