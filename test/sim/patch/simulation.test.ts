import assert from 'node:assert/strict';
import { test } from 'node:test';
import { longTest, RUNS_LONG } from '../../support/long.ts';
import { FIXED_SEEDS } from '../seeds.ts';
import { PATCH_BUGS } from './planted.ts';
import { playSeed } from './simulation.ts';
import { FAULTS } from './trouble.ts';

/** CI plays the seeds that find the planted bugs, and one that stops while a database waits. */
const SEEDS = RUNS_LONG
  ? Array.from({ length: Number(FIXED_SEEDS['--patch']) }, (_, at) => at + 1)
  : [...Object.values(PATCH_BUGS).map(({ seed }) => seed), 46];

test('[PAT4][PAT5][PAT7][PAT9][PAT11][PAT12][PAT20] each outage of a patch was in its plan, and a run that ends leaves nothing down that a server could run', async (t) => {
  const total = new Map<string, number>();
  for (const seed of SEEDS) {
    const { failure, counts } = await playSeed(BigInt(seed));
    if (failure !== null)
      throw new Error(`npm run sim -- --patch --seed ${seed}`, { cause: failure });
    for (const [what, count] of Object.entries(counts))
      total.set(what, (total.get(what) ?? 0) + count);
  }
  t.diagnostic(JSON.stringify(Object.fromEntries(total)));
  // Only many seeds cover every fault.
  for (const what of ['patched', 'stopped', ...(RUNS_LONG ? [...FAULTS, 'killed', 'lost'] : [])])
    assert.ok(total.has(what), `"${what}" never happened: too little was tried`);
});

longTest('the same seed gives the same run of the patch simulation', async () => {
  assert.equal((await playSeed(1n)).digest, (await playSeed(1n)).digest);
});
