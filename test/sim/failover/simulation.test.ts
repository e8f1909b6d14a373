import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TEST_SEED } from '../../support/seed.ts';
import { playSeed } from './simulation.ts';

const SEEDS = 60n;
const FIRST = (TEST_SEED - 1n) * SEEDS + 1n;

test('[LEASE1] [LEASE2] [LEASE3] [LEASE4] [LEASE18] under faults a replaced writer is fenced, and neither a lost quorum nor a lost daemon stops a writer', async () => {
  const all: Readonly<Record<string, number>>[] = [];
  for (let seed = FIRST; seed < FIRST + SEEDS; seed += 1n) {
    const { failure, counts } = await playSeed(seed);
    if (failure !== null)
      throw new Error(`npm run sim -- --failover --seed ${seed}`, { cause: failure });
    all.push(counts);
  }
  // Every run ends with one failover from a live writer.
  for (const [what, least] of [
    ['failover from a live writer', 2],
    ['failover from a dead writer', 1],
    ['takeover withdrawn', 1],
  ] as const)
    assert.ok(
      all.filter((counts) => (counts[what] ?? 0) >= least).length >= 3,
      `"${what}" hardly happened`,
    );
});
