import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isLocalVolume } from '../../../shared/model/data/volumes.ts';
import { containerOf, withContainer } from '../../../shared/spec/edit.ts';
import { shortMountOf } from '../../../shared/spec/syntax/mounts.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { withVolume } from './run-volumes.ts';

const SPEC = withContainer(ServiceSpec.create(), { mounts: [shortMountOf('live:/data')] });
const setAside = [{ directory: 'a-old', place: { nodeId: 'former' } }];
const VOLUMES = [
  NamedVolume.create({ name: 'live', record: { setAside } }),
  NamedVolume.create({ name: 'old' }),
];

const sources = (text: string) =>
  containerOf(withVolume(SPEC, text, VOLUMES)).mounts.map(({ source }) => source);

test("[RUN7] a volume is added, or replaces the service's mount at its path", () => {
  assert.deepEqual(sources('old:/old'), ['live', 'old']);
  assert.deepEqual(sources('old:/data/'), ['old']);
});

test('[RUN7] set-aside data is mounted on its node, and gets no record', () => {
  const spec = withVolume(SPEC, 'live.skein-a-old:/data', VOLUMES);
  assert.deepEqual(spec.task.placement?.constraints, ['node.id==former']);
  assert.deepEqual(containerOf(spec).mounts.map(isLocalVolume), [false]);
});

test('[RUN7] only an existing volume is mounted', () => {
  assert.throws(() => sources('typo:/old'), /volume "typo" not found/);
  for (const text of ['./here:/old', '/old', 'old', 'old:relative'])
    assert.throws(() => sources(text), /use a volume's name and a path/);
});
