import assert from 'node:assert/strict';
import { test } from 'node:test';
import { longTest, RUNS_LONG } from '../../support/long.ts';
import { TEST_SEED } from '../../support/seed.ts';
import { FIXED_SEEDS } from '../seeds.ts';
import { playSeed } from './simulation.ts';

const SEEDS = RUNS_LONG ? FIXED_SEEDS['--leader'] : 5n;
const RANDOM_SEEDS = 5n;

test('many seeds: what a leader runs is right under faults, and comes to rest after them', async (t) => {
  t.diagnostic(`seeds 1 to ${SEEDS}: npm run sim -- --leader --seeds ${SEEDS}`);
  const total = new Map<string, number>();
  for (let seed = 1n; seed <= SEEDS; seed += 1n) {
    const { failure, counts } = await playSeed(seed);
    if (failure !== null) {
      throw new Error(`npm run sim -- --leader --seed ${seed}`, { cause: failure });
    }
    for (const [what, count] of Object.entries(counts)) {
      total.set(what, (total.get(what) ?? 0) + count);
    }
  }
  // These rates hold only over many seeds.
  if (!RUNS_LONG) return;
  for (const [what, count] of total) {
    assert.ok(count >= SEEDS / 3n, `only ${count} times ${what}: too little was tried`);
  }
});

longTest(
  "the leader simulation passes a few seeds that are derived from the test run's seed",
  async (t) => {
    const first = SEEDS + (TEST_SEED - 1n) * RANDOM_SEEDS + 1n;
    t.diagnostic(`npm run sim -- --leader --seeds ${RANDOM_SEEDS} --from ${first}`);
    for (let seed = first; seed < first + RANDOM_SEEDS; seed += 1n) {
      const { failure } = await playSeed(seed);
      assert.equal(failure, null, `npm run sim -- --leader --seed ${seed}: ${failure?.message}`);
    }
  },
);

async function trace(seed: bigint): Promise<readonly [string, string]> {
  const lines: string[] = [];
  const { digest } = await playSeed(seed, (line) => lines.push(line));
  return [digest, lines.join('\n')];
}

longTest(
  'the same seed gives the same leader simulation to the byte, and another seed does not',
  async () => {
    const first = await trace(7n);
    assert.deepEqual(await trace(7n), first);
    assert.notEqual((await trace(8n))[0], first[0]);
  },
);
