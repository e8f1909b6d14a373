import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../test/support/fast-check.ts';
import { applyPatch, patchBetween } from './patch.ts';

const plain = { noNullPrototype: true };
const row = fc.record({ id: fc.constantFrom('a', 'b', 'c', 'd'), count: fc.nat(2) }, plain);
const view = fc.record(
  {
    rows: fc.uniqueArray(row, { selector: ({ id }) => id }),
    notes: fc.array(fc.constantFrom('x', 'y'), { maxLength: 2 }),
    detail: fc.option(row),
  },
  plain,
);

test('[CNS4] a patch turns one view into the other, and has only the rows that changed', async () => {
  await fc.assert(
    fc.property(view, view, (before, after) => {
      const patch = patchBetween(before, after);
      assert.deepEqual(patch === undefined ? before : applyPatch(before, patch), after);
      assert.equal(patchBetween(after, structuredClone(after)), undefined);
      const known = before.rows.map((each) => JSON.stringify(each));
      const changed = patch?.lists['rows']?.changed ?? [];
      assert.ok(changed.every((each) => !known.includes(JSON.stringify(each))));
    }),
  );
});
