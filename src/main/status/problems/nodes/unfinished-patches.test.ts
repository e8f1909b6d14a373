import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { LeaderLab } from '../../../orchestration/leader/testing/lab.ts';
import { labContext } from '../testing/context.ts';
import { unfinishedPatches } from './unfinished-patches.ts';

test('[PAT13] a patch is a problem when its label has not changed for a minute', async () => {
  const lab = new LeaderLab();
  const context = labContext(lab);
  const source = unfinishedPatches(context);
  context.store.watch(({ changes }) => source.onChanges?.(changes));
  const after = async (seconds: number, from = source) => {
    await from.read();
    await lab.pass(seconds * 1000);
    return (await from.read()).found.map(({ reason, command }) => `${reason}: ${command}`);
  };
  const change = (labels: Record<string, string>, availability?: NodeSpecAvailability) =>
    lab.write((tx) => {
      const { spec } = Node.create({ spec: { annotations: { labels }, availability } });
      tx.nodes.update({ ...(tx.nodes.get('a') ?? assert.fail()), spec });
    });
  await lab.write((tx) => tx.nodes.create(Node.create({ id: 'a' })));
  for (const value of ['1', '2']) {
    await change({ 'com.skein.patching': value });
    assert.deepEqual(await after(50), []);
  }

  await change({ 'com.skein.patching': '2' }, NodeSpecAvailability.DRAIN);
  const expected = [
    'a patch of this server has stopped before its end, and the node is drained: skein cluster patch',
  ];
  assert.deepEqual(await after(11), expected, 'another change of the node is no renewal');
  assert.deepEqual(await after(60, unfinishedPatches(context)), expected, 'on another manager');

  await change({});
  assert.deepEqual(await after(0), []);
});
