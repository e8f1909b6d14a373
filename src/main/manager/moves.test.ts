import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node } from '../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../shared/wire/gen/types.ts';
import { silentLog } from '../log.ts';
import { Moves } from './moves.ts';

const { READY, UNKNOWN, DOWN } = NodeStatusState;

const node = (id: string, state: NodeStatusState, index: number): Node =>
  Node.create({ id, status: { state }, meta: { version: { index } } });

const at = (...addresses: readonly string[]) =>
  addresses.map((addr, n) => ({ nodeId: `m${n}`, addr }));

/** Three managers as the first one sees them, at index 10; it leads if it has sessions. */
function group(sessions?: readonly string[]) {
  const now = { ms: 0, logged: at('a', 'b', 'c'), known: at('a', 'b', 'c') };
  const moves = new Moves({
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
    moves.membersChanged();
  };
  return { now, moves, move };
}

test('[NODE23] workers depend on a manager when all others have moved, for half a minute', () => {
  const { now, moves, move } = group();
  assert.deepEqual(moves.uninformed(), []);
  move('a', 'x', 'c');
  assert.deepEqual(moves.uninformed(), []);
  move('a', 'x', 'y');
  assert.deepEqual(moves.uninformed(), ['before', 'away', 'missed']);
  now.ms = 30_000;
  assert.deepEqual(moves.uninformed(), []);
});

test('[NODE23] a leader goes by its sessions, which tell only what the log has', () => {
  const { now, moves, move } = group(['before']);
  now.known = at('a', 'x', 'y');
  assert.deepEqual(moves.uninformed(), ['before', 'since', 'away']);
  move('a', 'x', 'y');
  assert.deepEqual(moves.uninformed(), ['since', 'away', 'missed']);
});

test('[NODE23] moves of the past, which a newcomer reads in the log, do not count', () => {
  const { moves, move } = group();
  move('a', 'x', 'y');
  move('a', 'b', 'c');
  assert.deepEqual(moves.uninformed(), []);
});

test('[NODE23] a manager that is alone waits for nobody', () => {
  const { moves, move } = group();
  move('z');
  assert.deepEqual(moves.uninformed(), []);
});
