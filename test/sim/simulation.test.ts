import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RUNS_LONG } from '../support/long.ts';
import { playSeed } from './simulation.ts';

const SEEDS = RUNS_LONG ? 300 : 5;

/**
 * Seeds that find what was once wrong, when that is planted again: with the simulation they change their
 * runs, so `planted.test.ts` looks for it further on, too.
 */
const REGRESSIONS: readonly (readonly [seed: bigint, found: string])[] = [
  [127n, 'two changes of one turn shared a version, so that one could undo the other'],
  [49n, 'a second manager whose answer to its joining was lost left the first without a majority'],
  [39n, 'a snapshot told of the members of now, whose coming and going was then applied again'],
  [228n, 'a manager that joined Docker Engines refused their snapshot from before it joined'],
  [2072n, 'a Docker Engine that had joined while a member was away got no answer from it'],
  [
    104_216n,
    'a removed member had an entry that its leader lost, and the last manager was never elected',
  ],
];

for (const [seed, found] of REGRESSIONS) {
  test(`seed ${seed} no longer finds this bug: ${found}`, async () => {
    const { failure } = await playSeed(seed);
    assert.equal(failure, null);
  });
}

/** What takes long, so that it happens in half of the groups only, and seldom twice. */
const SLOW: ReadonlySet<string> = new Set([
  'joins',
  'removals',
  'moves',
  'losses',
  'snapshotCrashes',
]);

test('many seeds: raft is safe and linearizable under faults, and converges after them', async () => {
  const total = new Map<string, number>();
  for (let seed = 1n; seed <= SEEDS; seed += 1n) {
    const { failure, counts } = await playSeed(seed);
    if (failure !== null) throw new Error(`npm run sim -- --seed ${seed}`, { cause: failure });
    for (const [what, count] of Object.entries(counts)) {
      total.set(what, (total.get(what) ?? 0) + count);
    }
  }
  // These rates hold only over many seeds.
  if (!RUNS_LONG) return;
  for (const [what, count] of total) {
    const least = SLOW.has(what) ? SEEDS / 20 : SEEDS / 2;
    assert.ok(count >= least, `only ${count} ${what} in ${SEEDS} runs: too little was tried`);
  }
});

async function trace(seed: bigint): Promise<readonly [string, string]> {
  const lines: string[] = [];
  const { digest } = await playSeed(seed, (line) => lines.push(line));
  return [digest, lines.join('\n')];
}

test('the same seed gives the same raft simulation to the byte, and another seed does not', async () => {
  const first = await trace(7n);
  assert.deepEqual(await trace(7n), first);
  assert.notEqual((await trace(8n))[0], first[0]);
});
