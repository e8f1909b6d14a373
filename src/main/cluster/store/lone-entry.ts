/** Builds log entries from transactions before a raft log exists. */
import type { Env } from '../../../shared/kit/env.ts';
import type { Log } from './proposals.ts';
import { ReplicatedStore } from './store.ts';
import type { Transaction } from './transaction.ts';
import type { View } from './view.ts';

type Write = (tx: Transaction) => void;

/**
 * The encoded entries from `index` on, with one transaction per write.
 * @param snapshot the preceding state, as `StoreSnapshot` fragments
 * @throws what a write throws
 */
export async function entriesAfter(
  snapshot: Iterable<Uint8Array>,
  index: number,
  env: Env,
  writesOf: (view: View) => readonly Write[],
): Promise<readonly Uint8Array[]> {
  const entries: Uint8Array[] = [];
  const log: Log = {
    get lastIndex() {
      return index - 1 + entries.length;
    },
    leading: true,
    propose: (bytes) => ({ index: index - 1 + entries.push(bytes) }),
  };
  const store = new ReplicatedStore({ env, log });
  await store.restore(index - 1, snapshot);
  const written = Promise.allSettled(store.view(writesOf).map((write) => store.update(write)));
  await new Promise<void>((resolve) => void setImmediate(() => setImmediate(resolve)));
  for (const [at, entry] of entries.entries()) store.committed(index + at, entry);
  for (const result of await written) if (result.status === 'rejected') throw result.reason;
  return entries;
}

/**
 * The encoded entry for `index`. The transaction sees an empty store.
 * @throws what `write` throws; Error if it writes nothing, or more than fits in one entry
 */
export async function loneEntry(index: number, env: Env, write: Write): Promise<Uint8Array> {
  const [entry, ...more] = await entriesAfter([], index, env, () => [write]);
  if (entry === undefined || more.length > 0) throw new Error('the transaction is not one entry');
  return entry;
}
