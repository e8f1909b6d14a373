import type { Controller } from '../controller.ts';
import type { Store } from '../transaction.ts';

/** Runs one reconcile to its end without the loop, for tests that set the clock or do real I/O. */
export async function reconcileOnce(
  store: Store,
  controller: Pick<Controller, 'reconcile'>,
  key: string,
): Promise<void> {
  for (const step of controller.reconcile(key, () => undefined, [])) {
    await (typeof step === 'function' ? store.update(step) : step);
  }
}
