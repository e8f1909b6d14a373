import assert from 'node:assert/strict';
import { test } from 'node:test';
import { longTest, RUNS_LONG } from '../../../support/long.ts';
import { FIXED_SEEDS } from '../../seeds.ts';
import { KINDS, USERS } from './project.ts';
import { playSeed } from './simulation.ts';

const SEEDS = RUNS_LONG ? FIXED_SEEDS['--volume-life'] : 6n;

/** A step counts only if it was carried out. */
const EXPECTED = [
  ...KINDS.map((kind) => `a start on a volume of the kind: ${kind}`),
  ...USERS.map((user) => `a start of a ${user}`),
  'another node becomes the busiest',
  'a deploy',
  'an undo',
  'a rollback',
  'a run',
  'copies are set',
  'a backup',
  'a move',
  'a failover',
  'a restore',
  'stack rm --volumes',
  'a volume appears before the answer',
  'a node is lost',
  'a crash',
  'a reboot',
  'service restart',
  "a restart with the container's files",
  'Skein is stopped',
  'Skein is frozen',
  'a constraint chooses one of two volumes',
  'a long outage',
  'an election',
  'an election during a step',
  'a power loss during a step',
  "a step of the leader's clock",
  "a step of a host's clock",
  'a start without writes that were given up',
  'data is deleted as announced',
  'a disk is lost',
  'a reset',
  'a revert',
  'a volume is declared external',
  'volume rm',
  'volume rm of set-aside data',
];

test('[VOL5] [VOL13] [BIND39] [BIND40] [BIND41] [VMOV120] [VAPI72] [VAPI75] [BAK83] in the life of a volume, no task starts on older data and none disappears unannounced', async (t) => {
  const total = new Map<string, number>();
  for (let seed = 1n; seed <= SEEDS; seed += 1n) {
    const { failure, counts } = await playSeed(seed);
    if (failure !== null)
      throw new Error(`npm run sim -- --volume-life --seed ${seed}`, { cause: failure });
    for (const [what, count] of Object.entries(counts))
      total.set(what, (total.get(what) ?? 0) + count);
  }
  t.diagnostic(JSON.stringify(Object.fromEntries(total)));
  // Only many seeds cover every step.
  for (const what of RUNS_LONG ? EXPECTED : ['a deploy', 'a start of a writer', 'a failover'])
    assert.ok(total.has(what), `"${what}" never happened: too little was tried`);
});

longTest('the same seed gives the same run of the volume life simulation', async () => {
  assert.equal((await playSeed(1n)).digest, (await playSeed(1n)).digest);
});
