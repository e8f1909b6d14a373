import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RUNS_LONG } from '../../support/long.ts';
import { FIXED_SEEDS } from '../seeds.ts';
import { playSeed } from './outages.ts';

const SEEDS = RUNS_LONG ? FIXED_SEEDS['--outages'] : 20n;

test('many seeds: restarts and partitions evict nothing, and dead nodes lose their tasks in time', async () => {
  const tried = new Set<string>();
  for (let seed = 1n; seed <= SEEDS; seed += 1n) {
    const { failure, counts } = await playSeed(seed);
    if (failure !== null) {
      throw new Error(`npm run sim -- --outages --seed ${seed}`, { cause: failure });
    }
    for (const what of Object.keys(counts)) tried.add(what);
  }
  // Only many seeds cover every event.
  if (!RUNS_LONG) return;
  assert.deepEqual([...tried].toSorted(), [
    'a host shuts down',
    'a node dies',
    'a node does not start again',
    'a node restarts',
    'another leads',
    'most nodes die',
    'nodes return without a write',
    'one node is lost',
    'the manager is cut off',
    'waiting tasks are spread',
  ]);
});
