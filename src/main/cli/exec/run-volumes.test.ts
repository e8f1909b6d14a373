import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isLocalVolume } from '../../../shared/model/data/volumes.ts';
import { containerOf, withContainer } from '../../../shared/spec/edit.ts';
import { shortMountOf } from '../../../shared/spec/syntax/mounts.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { withVolumes } from './run-volumes.ts';

const SPEC = withContainer(ServiceSpec.create(), { mounts: [shortMountOf('live:/data')] });
const setAside = [
  { directory: 'a-old', place: { nodeId: 'former' } },
  { directory: 'b-old', place: { nodeId: 'home' } },
];
const VOLUMES = [
  NamedVolume.create({
    name: 'live',
    nodeIds: ['home'],
    record: { setAside, home: { nodeId: 'home' } },
  }),
  NamedVolume.create({ name: 'old' }),
];

const sources = (text: string) =>
  containerOf(withVolumes(SPEC, [text], VOLUMES)).mounts.map(({ source }) => source);

test("[RUN7] a volume is added, or replaces the service's mount at its path", () => {
  assert.deepEqual(sources('old:/old'), ['live', 'old']);
  assert.deepEqual(sources('old:/data/'), ['old']);
});

test('[RUN7] set-aside data is mounted on its node, and gets no record', () => {
  const spec = withVolumes(SPEC, ['live.skein-a-old:/data'], VOLUMES);
  assert.deepEqual(spec.task.placement?.constraints, ['node.id==former']);
  assert.deepEqual(containerOf(spec).mounts.map(isLocalVolume), [false]);
});

test('[RUN7] beside a live volume, set-aside data needs the same node and adds no constraint', () => {
  assert.equal(withVolumes(SPEC, ['live.skein-b-old:/old'], VOLUMES).task.placement, undefined);
  assert.throws(() => sources('live.skein-a-old:/old'), /mount it at that volume's path/);
});

test('[RUN7] only an existing volume is mounted', () => {
  assert.throws(() => sources('typo:/old'), /volume "typo" not found/);
  for (const text of ['./here:/old', '/old', 'old', 'old:relative'])
    assert.throws(() => sources(text), /use a volume's name and a path/);
});
