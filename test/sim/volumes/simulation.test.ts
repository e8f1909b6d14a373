import assert from 'node:assert/strict';
import { test } from 'node:test';
import { playSeed } from './simulation.ts';

const SEEDS = 60n;

test('[VOL1] [VOL2] [VOL3] [VOL4] under faults a task starts on its own data, as its only writer', async (t) => {
  t.diagnostic(`seeds 1 to ${SEEDS}: npm run sim -- --volumes --seeds ${SEEDS}`);
  const total = new Map<string, number>();
  for (let seed = 1n; seed <= SEEDS; seed += 1n) {
    const { failure, counts } = await playSeed(seed);
    if (failure !== null) {
      throw new Error(`npm run sim -- --volumes --seed ${seed}`, { cause: failure });
    }
    for (const [what, count] of Object.entries(counts)) {
      total.set(what, (total.get(what) ?? 0) + count);
    }
  }
  for (const what of ['a container starts', 'a task waits for its volume', 'a volume is missing']) {
    assert.ok((total.get(what) ?? 0) >= 3, `"${what}" hardly happened: too little was tried`);
  }
});
