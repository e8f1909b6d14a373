import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import { LeaderLab } from '../../../orchestration/leader/testing/lab.ts';
import { labContext } from '../testing/context.ts';
import { mixedVersions } from './versions.ts';

function nodeOf(id: string, named: Record<string, string>, isDown = false): Node {
  const plugins = Object.entries(named).map(([type, name]) => ({ type, name }));
  const status = { state: isDown ? NodeStatusState.DOWN : NodeStatusState.READY };
  return Node.create({ id, status, description: { hostname: id, engine: { plugins } } });
}

test('[UPG8] different builds are a problem after an hour; engines and down nodes do not count', async () => {
  const lab = new LeaderLab();
  const base = labContext(lab);
  let minutes = 59;
  const context = { ...base, nowMs: () => base.nowMs() + minutes * 60_000 };
  const source = mixedVersions(context);
  context.store.watch(({ changes }) => source.onChanges?.(changes));
  const reasons = async (from = source) => (await from.read()).found.map(({ reason }) => reason);
  await lab.write((tx) => {
    tx.nodes.create(nodeOf('a', { Skein: '0.1.0+aa' }));
    tx.nodes.create(nodeOf('b', { Skein: '0.1.0+bb' }));
    tx.nodes.create(nodeOf('c', { Runtime: 'docker' }));
    tx.nodes.create(nodeOf('down', { Skein: '0.0.1' }, true));
    tx.nodes.create(nodeOf('engine', { Network: 'overlay' }));
  });
  assert.deepEqual(await reasons(), []);

  minutes = 61;
  const expected = [
    'the nodes run different versions of Skein: 0.1.0+aa on a; 0.1.0+bb on b; older on c',
  ];
  assert.deepEqual(await reasons(), expected);
  assert.deepEqual(await reasons(mixedVersions(context)), expected, 'when first asked');

  await lab.write((tx) => {
    for (const id of ['b', 'c']) tx.nodes.remove(id);
  });
  assert.deepEqual(await reasons(), []);
});
