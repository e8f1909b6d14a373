/** Compares `Tally`, which counts tasks per service and node, with a plain map. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import { Tally } from './tally.ts';

test("[PL61] Tally counts tasks per service and node, and lists each service's nodes", async () => {
  // Use both few and many nodes, to cover the linear lookup and the hash table.
  const step = fc.tuple(fc.nat(12), fc.oneof(fc.nat(5), fc.nat(300)), fc.boolean());
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 400, size: 'max' }), (steps) => {
      const tally = new Tally();
      const model = new Map<string, number>();
      const entries = new Map<string, number>();
      for (const [service, node, isMore] of steps) {
        const key = `${service}/${node}`;
        const before = model.get(key) ?? 0;
        const count = before + (isMore ? 1 : -1);
        if (count > 0) model.set(key, count);
        else model.delete(key);
        if (isMore) {
          const entry = tally.count(service, node);
          assert.equal(entry, entries.get(key) ?? entry, 'a pair keeps its entry');
          entries.set(key, entry);
        } else if (before > 0) {
          tally.add(entries.get(key) ?? -1, -1);
          if (count === 0) entries.delete(key);
        }
        assert.equal(tally.get(service, node), Math.max(0, count));
      }
      const listed: [string, number][] = [];
      for (let service = 0; service <= 12; service++) {
        for (let entry = tally.first(service); entry >= 0; entry = tally.next(entry)) {
          listed.push([`${service}/${tally.nodeAt(entry)}`, tally.countAt(entry)]);
        }
      }
      assert.deepEqual(new Map(listed), model);
      assert.equal(listed.length, model.size);
      assert.equal(tally.pairs, model.size);
    }),
  );
});

test('[PL61] Tally still removes each count from the right service after its arrays have grown', () => {
  for (let reserved = 100; reserved < 300; reserved++) {
    const tally = new Tally();
    tally.reservePairs(reserved);
    const entries = Array.from({ length: 2000 }, (_, node) => tally.insert(1, node));
    for (const entry of entries) tally.add(entry, -1);
    assert.deepEqual([tally.nodes(0), tally.nodes(1)], [0, 0], `after reserving ${reserved}`);
  }
});
