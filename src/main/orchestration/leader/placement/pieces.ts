/**
 * Splits the placement thread's results, which can have tens of thousands of tasks, so that no
 * event-loop iteration of the main thread gets long.
 */
import type { FromPlacement } from '../../../../shared/lanes/placement.ts';

/** Maximum tasks per piece. */
export const PIECE_TASKS = 1_000;

type Part = { readonly message: FromPlacement; readonly size: number };

/** Splits the messages into pieces, preserving their order. */
export function* inPieces(
  messages: readonly FromPlacement[],
  most = PIECE_TASKS,
): Generator<readonly FromPlacement[]> {
  let piece: FromPlacement[] = [];
  let tasks = 0;
  for (const { message, size } of messages.values().flatMap((each) => partsOf(each, most))) {
    if (tasks + size > most) {
      yield piece;
      piece = [];
      tasks = 0;
    }
    piece.push(message);
    tasks += size;
  }
  yield piece;
}

function* partsOf(message: FromPlacement, most: number): Generator<Part> {
  switch (message.t) {
    case 'placed':
      yield* decisionsOf(message, most);
      return;
    case 'waiting':
      for (const { tasks: all, text } of message.explanations) {
        for (let from = 0; from < all.length; from += most) {
          const tasks = all.subarray(from, from + most);
          yield { message: { t: 'waiting', explanations: [{ tasks, text }] }, size: tasks.length };
        }
      }
      return;
    case 'turned':
      yield { message, size: 0 };
  }
}

function* decisionsOf(
  placed: Extract<FromPlacement, { t: 'placed' }>,
  most: number,
): Generator<Part> {
  const held = new Map(placed.claims.map((one) => [one.task, one]));
  for (let from = 0; from < placed.tasks.length; from += most) {
    const tasks = placed.tasks.subarray(from, from + most);
    const nodes = placed.nodes.subarray(from, from + most);
    const claims = held.size === 0 ? [] : [...tasks].flatMap((task) => held.get(task) ?? []);
    yield { message: { t: 'placed', tasks, nodes, claims }, size: tasks.length };
  }
}
