import assert from 'node:assert/strict';
import { test } from 'node:test';
import { millisOf } from '../../../shared/model/time.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { realEnv } from '../../env.ts';
import { loggedOnly, writeAwaited } from './awaited-nodes.ts';
import { TermStore } from './term-store.ts';
import { openMemoryStore } from './testing/memory-log.ts';
import type { Commit } from './transaction.ts';

const { READY, UNKNOWN, DOWN } = NodeStatusState;

const into =
  (list: unknown[]) =>
  ({ changes }: Commit): void => {
    for (const change of changes) {
      assert(change.kind === 'node' && change.action === 'update');
      list.push([change.object.id, change.old.status.state, change.object.status.state]);
    }
  };

/** A store with the READY nodes a and b and the DOWN node c, and the changes of state that two kinds of listener get. */
async function open() {
  const clock = { nowMs: 1000 };
  const { store, log } = openMemoryStore({ ...realEnv, nowMs: () => clock.nowMs });
  await store.update((tx) => {
    for (const [id, state] of Object.entries({ a: READY, b: READY, c: DOWN })) {
      tx.nodes.create(Node.create({ id, status: { state } }));
    }
  });
  const seen = { local: [] as unknown[], logged: [] as unknown[] };
  store.watch(into(seen.local));
  store.watch(loggedOnly(into(seen.logged)));
  const node = (id: string): Node => store.view((view) => view.nodes.get(id)) ?? assert.fail();
  const states = (): NodeStatusState[] => ['a', 'b', 'c'].map((id) => node(id).status.state);
  return { store, log, clock, seen, node, states, term: new TermStore(store) };
}

test('[STO23] READY nodes are UNKNOWN until they return or the term ends, and the log does not change', async () => {
  const { store, log, clock, seen, node, states, term } = await open();
  const snapshot = await Array.fromAsync(store.snapshot());
  const awaited = term.awaitNodes();
  assert.deepEqual(states(), [UNKNOWN, UNKNOWN, DOWN]);
  const edition = store.view((view) => view.nodes.edition);
  clock.nowMs = 5000;
  awaited.returned(['a', 'c']);
  assert.deepEqual(states(), [READY, UNKNOWN, DOWN]);
  assert.equal(millisOf(node('a').meta.updatedAt), 5000);
  assert.notEqual(
    store.view((view) => view.nodes.edition),
    edition,
  );
  assert.deepEqual(await Array.fromAsync(store.snapshot()), snapshot);
  assert.deepEqual(seen.local.splice(0), [
    ['a', READY, UNKNOWN],
    ['b', READY, UNKNOWN],
    ['a', UNKNOWN, READY],
  ]);
  term.end();
  assert.deepEqual(states(), [READY, READY, DOWN]);
  assert.equal(millisOf(node('a').meta.updatedAt), 1000);
  assert.deepEqual(seen, {
    local: [
      ['a', READY, READY],
      ['b', UNKNOWN, READY],
    ],
    logged: [],
  });
  assert.equal(log.committed.length, 1);
});

test('[STO23] a write of an awaited node stores it as UNKNOWN, and a return does not undo that', async () => {
  const { seen, node, states, term } = await open();
  const awaited = term.awaitNodes();
  seen.local.length = 0;
  const written = writeAwaited(term, [node('a'), node('c')]);
  awaited.returned(['a']);
  await written;
  assert.deepEqual(seen, { local: [['a', UNKNOWN, UNKNOWN]], logged: [['a', READY, UNKNOWN]] });
  term.end();
  assert.deepEqual(states(), [UNKNOWN, READY, DOWN]);
});

test('[STO23] an earlier term cannot end the wait of a later one', async () => {
  const { store, states, term } = await open();
  const earlier = term.awaitNodes();
  term.end();
  new TermStore(store).awaitNodes();
  earlier.returned(['a']);
  term.awaitNodes().returned(['b']);
  term.end();
  assert.deepEqual(states(), [UNKNOWN, UNKNOWN, DOWN]);
});
