import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../test/support/fast-check.ts';
import { Agenda } from './agenda.ts';

test('entries come in the order of their time, those of one time as entered; cancelled ones never', async () => {
  const entry = fc.record({ dueMs: fc.nat(50), cancelled: fc.boolean() });
  await fc.assert(
    fc.property(fc.array(entry), fc.nat(60), (entries, nowMs) => {
      const agenda = new Agenda();
      const ran: number[] = [];
      entries.forEach(({ dueMs, cancelled }, index) => {
        const made = agenda.at(dueMs, () => ran.push(index));
        if (cancelled) agenda.cancel(made);
      });
      const want = entries
        .map((made, index) => ({ ...made, index }))
        .filter((made) => !made.cancelled && made.dueMs <= nowMs)
        .toSorted((a, b) => a.dueMs - b.dueMs || a.index - b.index)
        .map((made) => made.index);
      assert.equal(agenda.runDue(nowMs), want.length);
      assert.deepEqual(ran, want);
      const left = entries.filter((made) => !made.cancelled && made.dueMs > nowMs);
      assert.equal(agenda.size, left.length);
      const next = left.length === 0 ? undefined : Math.min(...left.map((made) => made.dueMs));
      assert.equal(agenda.nextDueMs(), next);
    }),
  );
});

test('an agenda notifies its owner when a new entry is due first', () => {
  const reported: number[] = [];
  const agenda = new Agenda((dueMs) => reported.push(dueMs));
  for (const dueMs of [10, 20, 5, 5]) agenda.at(dueMs, () => undefined);
  assert.deepEqual(reported, [10, 5]);
});

test('the remaining entries run in order after most were canceled', () => {
  const agenda = new Agenda();
  const ran: number[] = [];
  const times = Array.from({ length: 500 }, (_, i) => (i * 37) % 101);
  const entries = times.map((dueMs) => agenda.at(dueMs, () => ran.push(dueMs)));
  for (const [i, entry] of entries.entries()) if (i % 10 !== 0) agenda.cancel(entry);
  assert.equal(agenda.runDue(1000), 50);
  assert.deepEqual(
    ran,
    times.filter((_, i) => i % 10 === 0).toSorted((a, b) => a - b),
  );
});
