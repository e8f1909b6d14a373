import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { silentLog } from '../../log.ts';
import { AddressChanges } from './address-changes.ts';

const { READY, UNKNOWN, DOWN } = NodeStatusState;

const node = (id: string, state: NodeStatusState, index: number): Node =>
  Node.create({ id, status: { state }, meta: { version: { index } } });

const at = (...addresses: readonly string[]) =>
  addresses.map((addr, n) => ({ nodeId: `m${n}`, addr }));

/** Three managers as the first one sees them, at index 10; it leads if it has sessions. */
function group(sessions?: readonly string[]) {
  const now = { ms: 0, logged: at('a', 'b', 'c'), known: at('a', 'b', 'c') };
  const addressChanges = new AddressChanges({
    nodeId: 'm0',
    logged: () => now.logged,
    known: () => now.known,
    nodes: () => [
      node('m1', UNKNOWN, 11),
      node('before', READY, 9),
      node('since', READY, 11),
      node('away', UNKNOWN, 11),
      node('missed', DOWN, 11),
      node('down', DOWN, 9),
    ],
    appliedIndex: () => 10,
    hasSession: (id) => sessions?.includes(id),
    nowMs: () => now.ms,
    log: silentLog,
  });
  const move = (...addresses: readonly string[]): void => {
    now.logged = now.known = at(...addresses);
    addressChanges.membersChanged();
  };
  return { now, addressChanges, move };
}

test('[NODE23] workers depend on a manager when all others have moved, for half a minute', () => {
  const { now, addressChanges, move } = group();
  assert.deepEqual(addressChanges.uninformed(), []);
  move('a', 'x', 'c');
  assert.deepEqual(addressChanges.uninformed(), []);
  move('a', 'x', 'y');
  assert.deepEqual(addressChanges.uninformed(), ['before', 'away', 'missed']);
  now.ms = 30_000;
  assert.deepEqual(addressChanges.uninformed(), []);
});

test('[NODE23] a leader goes by its sessions, which tell only what the log has', () => {
  const { now, addressChanges, move } = group(['before']);
  now.known = at('a', 'x', 'y');
  assert.deepEqual(addressChanges.uninformed(), ['before', 'since', 'away']);
  move('a', 'x', 'y');
  assert.deepEqual(addressChanges.uninformed(), ['since', 'away', 'missed']);
});

test('[NODE23] moves of the past, which a newcomer reads in the log, do not count', () => {
  const { addressChanges, move } = group();
  move('a', 'x', 'y');
  move('a', 'b', 'c');
  assert.deepEqual(addressChanges.uninformed(), []);
});

test('[NODE23] a manager that is alone waits for nobody', () => {
  const { addressChanges, move } = group();
  move('z');
  assert.deepEqual(addressChanges.uninformed(), []);
});
