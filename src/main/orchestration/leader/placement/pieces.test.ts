import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { FromPlacement } from '../../../../shared/lanes/placement.ts';
import { inPieces, PIECE_TASKS } from './pieces.ts';

const numbers = (from: number, length: number): Int32Array =>
  Int32Array.from({ length }, (_, i) => from + i);

function placed(from: number, length: number): FromPlacement {
  const tasks = numbers(from, length);
  const claims = [...tasks]
    .filter((task) => task % 333 === 0)
    .map((task) => ({ task, claims: [] }));
  return { t: 'placed', tasks, nodes: tasks.map((task) => task % 7), claims };
}

/** Formats a message with one line for each result. */
function printed(message: FromPlacement): string[] {
  if (message.t === 'turned') return [`turn ${message.turn}`];
  if (message.t === 'waiting') {
    return message.explanations.flatMap(({ tasks, text }) =>
      Array.from(tasks, (task) => `task ${task}: ${text}`),
    );
  }
  const holders = new Set(message.claims.map(({ task }) => task));
  return Array.from(
    message.tasks,
    (task, i) => `task ${task} to ${message.nodes[i]}, holds: ${holders.has(task)}`,
  );
}

test('a large result is split into small pieces with the same content and order', () => {
  const explanations = [
    { tasks: numbers(5000, 2 * PIECE_TASKS), text: 'no room' },
    { tasks: numbers(9000, 1), text: 'no node' },
  ];
  const messages: FromPlacement[] = [
    placed(0, 2.5 * PIECE_TASKS),
    { t: 'waiting', explanations },
    { t: 'turned', turn: 1 },
    placed(3000, PIECE_TASKS),
    { t: 'turned', turn: 2 },
  ];
  const pieces = [...inPieces(messages)].map((piece) => piece.flatMap(printed));
  assert.deepEqual(pieces.flat(), messages.flatMap(printed));
  for (const lines of pieces) {
    assert.ok(lines.filter((line) => line.startsWith('task')).length <= PIECE_TASKS);
  }
});

test('small results are not split', () => {
  const messages: FromPlacement[] = [placed(0, 3), { t: 'turned', turn: 1 }, placed(3, 5)];
  assert.deepEqual([...inPieces(messages)], [messages]);
});
