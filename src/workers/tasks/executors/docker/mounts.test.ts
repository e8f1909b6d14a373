import assert from 'node:assert/strict';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import { MountBindOptionsPropagation, MountType } from '../../../../shared/wire/gen/types.ts';
import { storage } from './mounts.ts';

test('[DOC152] the options of a tmpfs reach an old engine, and no others do', () => {
  const mounts = [
    { type: MountType.TMPFS, target: '/t/', tmpfsOptions: { mode: 0o700, sizeBytes: 9 } },
  ];
  const settings = (options: string) =>
    storage(ContainerSpec.create({ mounts, labels: { 'com.skein.tmpfs./t': options } }), [], 41);
  assert.deepEqual(settings('uid=5,exec'), {
    Binds: [],
    Mounts: [],
    Tmpfs: { '/t/': 'uid=5,exec,size=9,mode=700' },
  });
  assert.throws(() => settings('exec,rbind'), /"rbind" is not a supported tmpfs option/);
});

const bound = (source: string, hasSelinux: boolean) => {
  const mounts = [{ type: MountType.BIND, source, target: '/d', readonly: true }];
  const spec = ContainerSpec.create({ mounts, labels: { 'com.skein.relabel./d': 'Z' } });
  const { Binds, Mounts } = storage(spec, [], 47, () => hasSelinux);
  return [Binds, Mounts?.length];
};

test('[DOC153] only a source that exists is relabeled, and only with SELinux', () => {
  assert.deepEqual(bound(tmpdir(), true), [[`${tmpdir()}:/d:ro,Z`], 0]);
  assert.deepEqual(bound(tmpdir(), false), [[], 1]);
  assert.deepEqual(bound('/no/such/directory', true), [[], 1]);
});

test('[DOC4] the engine chooses the propagation, unless the mount names one', () => {
  const mounts = [{}, { propagation: MountBindOptionsPropagation.RSHARED }].map((bindOptions) => ({
    type: MountType.BIND,
    source: '/',
    target: '/rootfs',
    bindOptions,
  }));
  const { Mounts = [] } = storage(ContainerSpec.create({ mounts }), [], 47);
  assert.deepEqual(
    Mounts.map(({ BindOptions }) => BindOptions),
    [{}, { Propagation: 'rshared' }],
  );
});
