/** Lets drills wait on the leader's loop and clock. A drill lasts too long to be a reconcile itself. */
import { abortable } from '../../../../shared/kit/abortable.ts';
import type { Env } from '../../../../shared/kit/env.ts';
import type { Enqueue, Job } from '../../../cluster/store/controller.ts';

export type Sleep = (ms: number, signal: AbortSignal) => Promise<void>;

export function drillWaits(env: Env): Job & { readonly sleep: Sleep } {
  const waits = new Map<() => void, number>();
  let enqueue: Enqueue | undefined;
  return {
    name: 'drill waits',
    start: (given) => void (enqueue = given),
    onChanges: () => undefined,
    *reconcile() {
      for (const [wake, atMs] of waits) {
        if (atMs > env.nowMs()) continue;
        waits.delete(wake);
        wake();
        yield undefined;
      }
      return waits.size === 0 ? undefined : Math.min(...waits.values());
    },
    sleep(ms, signal) {
      const { promise, resolve } = Promise.withResolvers<void>();
      waits.set(resolve, env.nowMs() + ms);
      enqueue?.('');
      return abortable(promise, signal).finally(() => waits.delete(resolve));
    },
  };
}
