import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RUNS_LONG } from '../../support/long.ts';
import { FIXED_SEEDS } from '../seeds.ts';
import { playSeed } from './spread.ts';

const SEEDS = RUNS_LONG ? FIXED_SEEDS['--spread'] : 1n;

test('[PL83] [SVC128] updates, rollbacks and drains keep the spread, also under a new leader', async (t) => {
  t.diagnostic(`seeds 1 to ${SEEDS}: npm run sim -- --spread --seeds ${SEEDS}`);
  for (let seed = 1n; seed <= SEEDS; seed += 1n) {
    const { failure } = await playSeed(seed);
    assert.equal(failure, null, `npm run sim -- --spread --seed ${seed}: ${failure?.message}`);
  }
});
