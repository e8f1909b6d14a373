import type { World } from '../world.ts';

/**
 * Puts `setTimeout` and `performance.now` into virtual time until it is disposed. The leader asks the nodes for host
 * paths on such timers, and lists of tasks measure their own duration.
 */
export function virtualTimers({ time }: World): Disposable {
  const real = { setTimeout, clearTimeout };
  Object.assign(globalThis, {
    setTimeout: (run: () => void, ms = 0) => {
      const timer = { cancel: time.after(ms, run), unref: () => timer };
      return timer;
    },
    clearTimeout: (timer?: { readonly cancel: () => void }) => timer?.cancel(),
  });
  Object.defineProperty(performance, 'now', { value: time.nowMs, configurable: true });
  return {
    [Symbol.dispose]: () => {
      Object.assign(globalThis, real);
      Reflect.deleteProperty(performance, 'now');
    },
  };
}
