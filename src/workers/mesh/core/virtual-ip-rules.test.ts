import assert from 'node:assert/strict';
import { test } from 'node:test';
import { tableContent } from './virtual-ip-rules.ts';

function roundOf(addresses: readonly string[]): string[] {
  const text = tableContent('br0', {
    source: '10.0.0.2',
    attachments: [],
    virtualIps: new Map([['10.0.0.3', { kind: 'healthy', groups: [addresses] }]]),
    starting: new Set(),
  });
  return text.match(/10\.0\.1\.\d+/g) ?? [];
}

test('[VIP1] new tasks get connections early in an update, although each change restarts the round', () => {
  let toNewTasks = 0;
  for (let replaced = 1; replaced <= 10; replaced += 1) {
    const addresses = Array.from({ length: 20 }, (_, at) => `10.0.1.${10 + replaced + at}`);
    const round = roundOf(addresses);
    assert.deepEqual(round.toSorted(), addresses);
    const fresh = new Set(addresses.slice(-replaced));
    toNewTasks += round.slice(0, 6).filter((address) => fresh.has(address)).length;
  }
  // An even share of these 60 connections is 16.5.
  assert.ok(toNewTasks >= 8, `${toNewTasks} connections`);
});
