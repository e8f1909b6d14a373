import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Holdings } from '../crowd/messages.ts';
import { check } from './check.ts';

const worker = (hosts: readonly number[], known?: readonly number[]): Holdings => ({
  hostname: 'worker',
  counts: new Map([['web', hosts.length]]),
  addresses: hosts.flatMap((host) => [
    { address: `10.64.0.${host}/14`, isIngress: true },
    { address: `10.128.0.${host}/14`, isIngress: false },
  ]),
  known: known?.map((host) => `10.128.0.${host}`),
});

const checks =
  (...workers: readonly Holdings[]) =>
  (): void =>
    check(workers, { running: 4, isEven: true }, true);

test('a round is valid only if all tasks run, are spread evenly, have unique addresses and appear in the network feed', () => {
  checks(worker([1, 2], [1, 2, 3, 4]), worker([3, 4]))();
  assert.throws(checks(worker([1, 2]), worker([3])), /running tasks/);
  assert.throws(checks(worker([1, 2, 3]), worker([4])), /not spread evenly/);
  assert.throws(checks(worker([1, 2]), worker([2, 3])), /unique ones/);
  assert.throws(checks(worker([1, 2], [1, 2, 3]), worker([3, 4])), /network feed/);
  assert.throws(checks(worker([1, 2], [1, 2, 3, 4, 5]), worker([3, 4])), /network feed/);
});
