import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import { IdColumn } from './id-column.ts';

const anyNumber = fc.constantFrom(0, 1, 2, 3, 4, 5, 4095, 4096, 4097, 1_000_000);
const anyId = fc.oneof(
  fc.constantFrom('', 'a', 'š', 'é', ...[25, 26, 255].map((length) => 'x'.repeat(length))),
  fc.string({ unit: 'binary', maxLength: 30 }),
);
const anyStep = fc.tuple(fc.constantFrom('set', 'get', 'delete', 'is'), anyNumber, anyId);

test('an ID column behaves like a map, whichever IDs are in its cache', async () => {
  await fc.assert(
    fc.property(fc.array(anyStep, { minLength: 100, maxLength: 200 }), (steps) => {
      const column = new IdColumn(2);
      const model = new Map<number, string>();
      for (const [what, number, id] of steps) {
        const held = model.get(number) ?? '';
        assert.ok(column.is(number, held));
        assert.equal(column.is(number, id), id === held);
        if (what === 'get') assert.equal(column.get(number), held);
        if (what === 'set') for (const one of [column, model]) one.set(number, id);
        if (what === 'delete') for (const one of [column, model]) one.delete(number);
      }
      for (const number of model.keys()) column.delete(number);
      assert.equal(column.allocatedBytes, 0);
    }),
  );
});

test('IDs that do not fit into the cache of an ID column take 26 bytes each', () => {
  const column = new IdColumn(4096);
  for (let number = 0; number < 3 * 4096; number += 1) column.set(number, `task${number}`);
  assert.equal(column.allocatedBytes, 2 * 4096 * 26);
  assert.equal(column.get(7), 'task7');
});
