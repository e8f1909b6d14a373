import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DIRECTORY_ORIGIN_LABEL } from '../../model/data/sent-archives.ts';
import { withContainer } from '../../spec/edit.ts';
import { PlannedChange } from '../../wire/gen/consequences.ts';
import { ServiceData } from '../../wire/gen/mounts.ts';
import { Service } from '../../wire/gen/objects.ts';
import { MountType } from '../../wire/gen/types.ts';
import { withOrigin } from '../build-origin.ts';
import { consequences } from './compare.ts';
import { specFacts } from './facts.ts';

/** The warnings of creating and of removing a service with a volume at /src, and an anonymous one. */
function warnings(target: string, isSent: boolean, defaults = 'swarm'): number {
  const labels = isSent ? { [DIRECTORY_ORIGIN_LABEL]: '0:0:755' } : {};
  const mounts = [
    { type: MountType.VOLUME, source: 'src', target: '/src', volumeOptions: { labels } },
    { type: MountType.VOLUME, target },
  ];
  const service = Service.create({
    spec: {
      annotations: { name: 'a', labels: { 'com.skein.defaults': defaults } },
      mode: { case: 'replicated', value: { replicas: 1n } },
      task: { runtime: { case: 'container', value: { mounts } } },
    },
  });
  const running = { ...specFacts([service]), nodeIdsOf: () => ['n1'] };
  return [
    ...consequences(specFacts([]), PlannedChange.create({ specs: [service.spec] })),
    ...consequences(running, PlannedChange.create({ actions: [{ service: 'a', verb: 'remove' }] })),
  ].filter(({ code }) => code === 'discarded').length;
}

test('[ANON19] an anonymous volume that only hides dependencies in a sent directory gets no warning', () => {
  assert.equal(warnings('/src/node_modules', true), 0);
  assert.equal(warnings('/src/uploads', true), 2);
  assert.equal(warnings('/other/node_modules', true), 2);
  assert.equal(warnings('/src/node_modules', false), 2);
  assert.equal(warnings('/other/node_modules', false, 'compose'), 0);
});

test('[ANON28] a removal warns about exactly the volumes that a plain prune deletes', () => {
  const mounts = [{ type: MountType.VOLUME, target: '/data' }];
  const service = Service.create({
    spec: {
      annotations: { name: 'a', labels: { 'com.skein.defaults': 'compose' } },
      mode: { case: 'replicated', value: { replicas: 2n } },
      task: { runtime: { case: 'container', value: { mounts } } },
    },
  });
  const textOf = (verb: string, names: string[], deletesVolumes = false): string => {
    const anonymousVolumes = [{ target: '/data', isKept: true, names }];
    const facts = {
      ...specFacts([service]),
      binds: () => [ServiceData.create({ service: 'a', anonymousVolumes })],
      isPrunable: (name: string) => name === 'old',
    };
    const change = PlannedChange.create({ actions: [{ service: 'a', verb, deletesVolumes }] });
    return consequences(facts, change)
      .map(({ text }) => text)
      .join();
  };
  assert.match(textOf('remove', ['old', 'new']), /\(old\).*docker volume prune/);
  assert.doesNotMatch(textOf('remove', ['new']), /prune/);
  assert.equal(textOf('stop', ['old']), '');
  assert.equal(textOf('restart', ['old']), '');
  assert.equal(textOf('remove', ['old'], true), '');
});

test("[CHG23] an update that discards data is a danger, unless the service is built and has Swarm's defaults", () => {
  const mounts = [{ type: MountType.VOLUME, target: '/data' }];
  const { spec: pulled } = Service.create({
    spec: {
      annotations: { name: 'a' },
      mode: { case: 'replicated', value: { replicas: 1n } },
      task: { runtime: { case: 'container', value: { image: 'a:1', mounts } } },
    },
  });
  const built = withOrigin(pulled, { commit: '', dirty: false, committedMs: 0, builtMs: 1 });
  const labels = { ...built.annotations.labels, 'com.skein.defaults': 'compose' };
  const ofCompose = { ...built, annotations: { ...built.annotations, labels } };
  for (const spec of [pulled, built, ofCompose]) {
    const facts = { ...specFacts([Service.create({ spec })]), nodeIdsOf: () => ['n1'] };
    const change = PlannedChange.create({ specs: [withContainer(spec, { image: 'a:2' })] });
    assert.deepEqual(
      consequences(facts, change).map(({ code, dangerous }) => [code, dangerous]),
      [['discarded', spec !== built]],
    );
  }
});
