import assert from 'node:assert/strict';
import { test } from 'node:test';
import { longTest, RUNS_LONG } from '../../../support/long.ts';
import { FIXED_SEEDS } from '../../seeds.ts';
import { playSeed } from './simulation.ts';

const SEEDS = RUNS_LONG ? FIXED_SEEDS['--jobs'] : 4n;

/** The seeds must cover each of these. */
const COVERED = [
  'leadership is lost',
  'a certificate is issued',
  'an order fails',
  'an order is rate-limited',
  'an alert is delivered',
  'an alert is repeated',
  'a webhook fails',
  'a login is renewed',
  'a stored image is removed',
  'a pulled image is removed',
  'a scheduled backup succeeds',
  'a requested backup succeeds',
  'a repository is pruned',
  'backups expire during a restore',
  'backups expire during a drill',
  'restic fails',
];

test("[CRT6] [CRT7] [ALR4] [BAK10] [BAK22] [BAK84] [BAK121] [IMG8] [REG3] [REG6] the leader's jobs do their work through leader changes and outages", async () => {
  const tried = new Set<string>();
  for (let seed = 1n; seed <= SEEDS; seed += 1n) {
    const { failure, counts } = await playSeed(seed);
    if (failure !== null) {
      throw new Error(`npm run sim -- --jobs --seed ${seed}`, { cause: failure });
    }
    for (const what of Object.keys(counts)) tried.add(what);
  }
  // Only many seeds cover every event.
  if (RUNS_LONG) assert.deepEqual(new Set(COVERED).difference(tried), new Set());
});

longTest('the same seed gives the same run of the job simulation', async () => {
  assert.equal((await playSeed(1n)).digest, (await playSeed(1n)).digest);
});
