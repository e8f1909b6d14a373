import { test } from 'node:test';
import { fc } from '../../../../../test/support/fast-check.ts';
import { RandomHistory } from './testing/history.ts';

test('whatever happens, a service comes to what its spec says, and then to rest', async () => {
  await fc.assert(
    fc.asyncProperty(fc.nat(), (seed) => new RandomHistory(seed).play()),
    { numRuns: Number(process.env['HISTORIES'] ?? 100), endOnFailure: true },
  );
});
