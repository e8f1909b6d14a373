import type { View } from '../../cluster/store/view.ts';
import type { StoreContext } from './context.ts';

/** Repeats `step` until it returns false, and lets the event loop run in between. */
export async function inTurns(
  { store, turns }: Pick<StoreContext, 'store' | 'turns'>,
  step: (view: View) => boolean,
): Promise<void> {
  for (;;) {
    const hasTime = turns.turn();
    const hasMore = store.view((view) => {
      while (step(view)) if (!hasTime()) return true;
      return false;
    });
    if (!hasMore) return;
    await new Promise<void>((resolve) => void turns.soon(resolve));
  }
}

/** Calls `each` for every item, in turns. Items that are added to a Set or Map meanwhile are included. */
export function eachInTurns<T>(
  context: Pick<StoreContext, 'store' | 'turns'>,
  items: Iterable<T>,
  each: (item: T, view: View) => void,
): Promise<void> {
  const iterator = items[Symbol.iterator]();
  return inTurns(context, (view) => {
    const next = iterator.next();
    if (next.done === true) return false;
    each(next.value, view);
    return true;
  });
}
