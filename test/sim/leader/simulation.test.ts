import assert from 'node:assert/strict';
import { test } from 'node:test';
import { playSeed } from './simulation.ts';

const SEEDS = 150n;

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
  for (const [what, count] of total) {
    assert.ok(count >= SEEDS / 3n, `only ${count} times ${what}: too little was tried`);
  }
});

/** What few seeds come to. */
const RARE = {
  'a worker that leaves keeps no secret': 7_712_018n,
  '[SVC10] a new leader keeps the delay after a slot whose old task is deleted': 7_712_527n,
  '[SVC16] a paused node keeps its task when the order changes beside one that waits': 91_000_598n,
  '[SVC2] the delay holds when an attempt is told late': 44_002_156n,
  '[SVC10] a new leader looks at slots that seem done': 55_001_564n,
};

for (const [what, seed] of Object.entries(RARE)) {
  test(`${what}: seed ${seed}`, async () => assert.ifError((await playSeed(seed)).failure));
}

async function trace(seed: bigint): Promise<readonly [string, string]> {
  const lines: string[] = [];
  const { digest } = await playSeed(seed, (line) => lines.push(line));
  return [digest, lines.join('\n')];
}

test('the same seed gives the same run, to the byte; another seed another', async () => {
  const first = await trace(7n);
  assert.deepEqual(await trace(7n), first);
  assert.notEqual((await trace(8n))[0], first[0]);
});
