/** Tests that a node's cached availability is dropped when any node is written. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import { manual, turn } from '../../../cluster/store/testing/store-kit.ts';
import { PlacementVerdicts } from './verdicts.ts';

const ready = (id: string): Node => Node.create({ id, status: { state: NodeStatusState.READY } });

test("a node's availability follows uncommitted writes", async () => {
  const { store, log } = manual();
  const verdicts = new PlacementVerdicts();
  const isAvailable = (number: number, id: string): boolean =>
    store.head((head) => verdicts.isAvailable(head, number, id));
  assert.equal(isAvailable(0, 'a'), false);
  void store.update((tx) => ['a', 'b'].forEach((id) => tx.nodes.create(ready(id))));
  assert.deepEqual([isAvailable(0, 'a'), isAvailable(1, 'b')], [true, true]);
  await turn();
  log.commitAll();
  assert.equal(isAvailable(0, 'a'), true);

  // An uncommitted write drains the node, and then fails.
  const drained = store.update((tx) => {
    const node = tx.nodes.get('a')!;
    const spec = { ...node.spec, availability: NodeSpecAvailability.DRAIN };
    tx.nodes.update({ ...node, spec });
  });
  assert.deepEqual([isAvailable(0, 'a'), isAvailable(1, 'b')], [false, true]);
  await turn();
  log.loseLeadership();
  await assert.rejects(drained);
  assert.equal(isAvailable(0, 'a'), true);
});

test("a removed node's number can be reused for another node", async () => {
  const { store } = manual();
  const verdicts = new PlacementVerdicts();
  void store.update((tx) => tx.nodes.create(ready('a')));
  assert.ok(store.head((head) => verdicts.isAvailable(head, 0, 'a')));
  void store.update((tx) => {
    tx.nodes.remove('a');
    tx.nodes.create(Node.create({ id: 'b', status: { state: NodeStatusState.DOWN } }));
  });
  await turn();
  assert.equal(
    store.head((head) => verdicts.isAvailable(head, 0, 'b')),
    false,
  );
});
