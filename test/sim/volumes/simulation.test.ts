import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RUNS_LONG } from '../../support/long.ts';
import { TEST_SEED } from '../../support/seed.ts';
import { KINDS } from './shared-data.ts';
import { playSeed } from './simulation.ts';

/** In CI, enough for the planted bugs of seeds 1, 6 and 7. */
const SEEDS = RUNS_LONG ? 60n : 7n;
const FIRST = (TEST_SEED - 1n) * SEEDS + 1n;

const EXPECTED = [
  'a container starts',
  'a task waits for its volume',
  'a volume is missing',
  'move',
  'enter a pool',
  'leave a pool',
  'failover',
  'restore',
  'revert',
  'adopt',
  'reset',
  'adopt during an operation',
  'cancel during an operation',
  'a service is renamed',
  'a second writer that was asked for',
  ...KINDS.map((kind) => `a start on data of the kind ${kind}`),
];

test('[VOL1] [VOL2] [VOL3] [VOL4] [DATA1] [DATA3] [VMOV2] [VMOV3] [VMOV4] under faults and every operation a task starts on the last write, as its only writer', async (t) => {
  t.diagnostic(`npm run sim -- --volumes --seeds ${SEEDS} --from ${FIRST}`);
  const total = new Map<string, number>();
  for (let seed = FIRST; seed < FIRST + SEEDS; seed += 1n) {
    const { failure, counts } = await playSeed(seed);
    if (failure !== null) {
      throw new Error(`npm run sim -- --volumes --seed ${seed}`, { cause: failure });
    }
    for (const [what, count] of Object.entries(counts)) {
      total.set(what, (total.get(what) ?? 0) + count);
    }
  }
  // Only many seeds cover every event.
  if (!RUNS_LONG) return;
  for (const what of EXPECTED) {
    assert.ok((total.get(what) ?? 0) >= 3, `"${what}" hardly happened: too little was tried`);
  }
});
