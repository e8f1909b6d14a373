import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { open } from '../../cluster/store/testing/store-kit.ts';
import { nodesOfMachine } from './machines.ts';

function nodeOf(id: string, host: string, addr: string): Node {
  const plugins = host === '' ? [] : [{ type: FACTS.host, name: host }];
  return Node.create({ id, status: { addr }, description: { engine: { plugins } } });
}

test('nodes share a machine if they have one engine and one address', async () => {
  const { store } = open();
  await store.update((tx) => {
    for (const id of ['b', 'a']) tx.nodes.create(nodeOf(id, 'engine', '10.0.0.1'));
    tx.nodes.create(nodeOf('clone', 'engine', '10.0.0.2'));
    for (const id of ['x', 'y']) tx.nodes.create(nodeOf(id, '', '10.0.0.1'));
  });
  const machines = (...ids: string[]): string[] =>
    ids.map((id) =>
      store.view((view) =>
        nodesOfMachine(view, id)
          .map((node) => node.id)
          .join(),
      ),
    );
  assert.deepEqual(machines('b', 'clone', 'x', 'removed'), ['a,b', 'clone', 'x', '']);

  await store.update((tx) => {
    const { meta } = tx.nodes.get('a') ?? assert.fail();
    tx.nodes.update({ ...nodeOf('a', 'reinstalled', '10.0.0.1'), meta });
  });
  assert.deepEqual(machines('a', 'b'), ['a', 'b']);
});
