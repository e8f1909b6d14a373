/** Goes through a long list without delaying raft. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Store } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';

const TURN_MS = 2;

export async function inTurns<T>(
  store: Pick<Store, 'view'>,
  list: (view: View) => Iterable<T>,
  each: (item: T, view: View) => void,
): Promise<void> {
  let untilMs = performance.now() + TURN_MS;
  for (const item of store.view((view) => [...list(view)])) {
    store.view((view) => each(item, view));
    if (performance.now() < untilMs) continue;
    await nextTurn();
    untilMs = performance.now() + TURN_MS;
  }
}
