import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { manual, turn } from '../../cluster/store/testing/store-kit.ts';
import type { View } from '../../cluster/store/view.ts';
import { downNodes } from './down-nodes.ts';

const downIn = (view: View): string | undefined => downNodes(view)({ nodeId: 'n' })?.id;

test('a node is judged again after each change, on the head and once it is committed', async () => {
  const { store, log } = manual();
  const seen = () => [store.head(downIn), store.view(downIn)];
  assert.deepEqual(seen(), [undefined, undefined]);
  const node = Node.create({ id: 'n', status: { state: NodeStatusState.DOWN } });
  const written = store.update((tx) => tx.nodes.create(node));
  await turn();
  assert.deepEqual(seen(), ['n', undefined]);
  log.commitAll();
  await written;
  assert.deepEqual(seen(), ['n', 'n']);
});
