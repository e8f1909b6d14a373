import assert from 'node:assert/strict';
import { test } from 'node:test';
import { longTest } from '../../support/long.ts';
import { FIXED_SEEDS } from '../seeds.ts';
import { playSeed } from './rebalancing.ts';

const SEEDS = FIXED_SEEDS['--rebalancing'];

longTest(
  '[REB7] moves are safe under faults, and rebalancing comes to rest after them',
  async (t) => {
    t.diagnostic(`seeds 1 to ${SEEDS}: npm run sim -- --rebalancing --seeds ${SEEDS}`);
    const total = { 'a move finishes': 0, 'a move is undone': 0 };
    for (let seed = 1n; seed <= SEEDS; seed += 1n) {
      const { failure, counts } = await playSeed(seed);
      if (failure !== null) {
        throw new Error(`npm run sim -- --rebalancing --seed ${seed}`, { cause: failure });
      }
      for (const what of ['a move finishes', 'a move is undone'] as const) {
        total[what] += counts[what] ?? 0;
      }
    }
    for (const [what, count] of Object.entries(total)) {
      assert.ok(count >= SEEDS / 3n, `only ${count} times ${what}: too little was tried`);
    }
  },
);

test('[SVC52] a node that reconnects does not overwrite the cause of a failed move', async () => {
  const { failure } = await playSeed(187n);
  assert.equal(failure, null, `npm run sim -- --rebalancing --seed 187: ${failure?.message}`);
});
