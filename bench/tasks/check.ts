/** Checks a round's result before its figures count. */
import assert from 'node:assert/strict';
import type { Holdings } from '../crowd/messages.ts';
import { sum } from '../kit/stats.ts';

export type Expected = {
  readonly running: number;
  /** Whether each service must be spread evenly. */
  readonly isEven?: boolean;
  /**
   * Whether the tasks are spread over many networks, and publish no port. No single worker then
   * learns the addresses of all tasks.
   */
  readonly hasManyNetworks?: boolean;
};

/**
 * @throws AssertionError unless the workers run the expected tasks, and have received all of their
 * addresses.
 */
export function check(
  workers: readonly Holdings[],
  { running, isEven = false, hasManyNetworks = false }: Expected,
  hasNetwork: boolean,
): void {
  const counts = workers.flatMap((worker) => [...worker.counts]);
  assert.equal(sum(counts.map(([, count]) => count)), running, 'running tasks');
  for (const [id, own] of isEven ? Map.groupBy(counts, ([service]) => service) : []) {
    const most = Math.ceil(sum(own.map(([, count]) => count)) / workers.length);
    assert(
      own.every(([, count]) => count <= most),
      `service ${id} is not spread evenly`,
    );
  }
  const all = workers.flatMap(({ addresses }) => addresses);
  const unique = new Set(all.map(({ address }) => address)).size;
  // Each task has an address on the stack's network and, with a published port, one on the ingress
  // network.
  const perTask = hasManyNetworks ? 1 : 2;
  const wanted = hasNetwork ? perTask * running : 0;
  assert.deepEqual([all.length, unique], [wanted, wanted], 'addresses, and unique ones');
  if (hasManyNetworks) return;
  const inStack = all.flatMap(({ address, isIngress }) => (isIngress ? [] : address.split('/', 1)));
  for (const { known, counts: own } of workers) {
    if (known === undefined || own.size === 0) continue;
    const wrong = new Set(known).symmetricDifference(new Set(inStack)).size;
    assert.equal(wrong, 0, 'addresses that the network feed lacks, or should not have');
  }
}
