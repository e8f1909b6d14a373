import { test } from 'node:test';
import { RUNS_LONG } from '../../../../../test/support/long.ts';
import { fc } from '../../../../../test/support/fast-check.ts';
import { RandomHistory } from './testing/history.ts';

test('after any random sequence of faults and updates, a service converges to its spec and the leader stops writing', async () => {
  await fc.assert(
    fc.property(fc.nat(), (seed) => new RandomHistory(seed).play()),
    { numRuns: Number(process.env['HISTORIES'] ?? (RUNS_LONG ? 100 : 40)), endOnFailure: true },
  );
});
