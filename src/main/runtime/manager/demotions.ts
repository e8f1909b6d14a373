/** Ends the open streams of a manager that is demoted or removed. New calls are refused by `cluster/rpc/authorise.ts`. */
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import type { Component } from '../../base/kit/components.ts';
import type { Listener } from '../../cluster/rpc/listener.ts';
import { IGNORE_TASKS } from '../../cluster/store/interest.ts';
import type { Change, Store } from '../../cluster/store/transaction.ts';

export type DemotionsContext = {
  readonly store: Pick<Store, 'watch'>;
  readonly listeners: () => readonly Listener[];
};

function endsManager(change: Change): boolean {
  if (change.kind !== 'node' || change.action === 'create') return false;
  if (change.action === 'remove') return change.object.role === NodeRole.MANAGER;
  return change.old.role === NodeRole.MANAGER && change.object.role !== NodeRole.MANAGER;
}

export function demotionsComponent({ store, listeners }: DemotionsContext): Component {
  let unwatch: (() => void) | undefined;
  const reauthorise = (): void => listeners().forEach((listener) => listener.reauthorise());
  return {
    name: 'demotions',
    start: () => {
      unwatch = store.watch(({ changes }) => {
        // Not inside the commit: a handler may write to the store when its call ends.
        if (changes.some(endsManager)) setImmediate(reauthorise);
      }, IGNORE_TASKS);
    },
    stop: () => unwatch?.(),
  };
}
