/** `npm run chaos -- --real`. test/chaos/README.md describes the flags. */
import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import { whyNoFakeClock } from '../../test/support/fake-clock.ts';
import { whyNoLatency } from '../../test/support/latency.ts';
import { TEST_BINARY } from '../../test/support/skein-command.ts';
import { buildBinary, lastRelease } from '../../test/chaos/real/lab/cache.ts';
import {
  clockPlanOf,
  FAILOVER,
  MEASURE,
  needsFakeClock,
  planOf,
  snapshotPlanOf,
  snapshotTraitsOf,
  startsOnLastRelease,
  traitsOf,
  writerPlanOf,
} from '../../test/chaos/real/plan.ts';
import { realChaosRun, whyNoRealChaos } from '../../test/chaos/real/run.ts';
import { isTrait } from '../../test/chaos/real/traits.ts';

/** More than a run can finish. */
const STEPS_PER_MINUTE = 12;

const { values } = parseArgs({
  options: {
    real: { type: 'boolean' },
    seed: { type: 'string', default: String(randomInt(1, 1e9)) },
    seeds: { type: 'string', default: '1' },
    jobs: { type: 'string', default: '1' },
    minutes: { type: 'string', default: '5' },
    steps: { type: 'string' },
    only: { type: 'string', default: '' },
    measure: { type: 'boolean', default: false },
    failover: { type: 'boolean', default: false },
    'keep-logs': { type: 'boolean', default: false },
  },
});

function numberOf(flag: 'seed' | 'seeds' | 'jobs' | 'minutes'): number {
  const value = Number(values[flag]);
  if (value > 0 && (flag === 'minutes' ? Number.isFinite(value) : Number.isSafeInteger(value)))
    return value;
  throw new Error(
    `cannot use --${flag} ${values[flag]}: expected a positive ${flag === 'minutes' ? 'number' : 'integer'}`,
  );
}

const minutes = numberOf('minutes');
const jobs = numberOf('jobs');
const fixed = [...(values.measure ? MEASURE : []), ...(values.failover ? FAILOVER : [])];
const given = values.steps?.split(',') ?? (fixed.length > 0 ? fixed : undefined);
const seeds = Array.from({ length: numberOf('seeds') }, (_, index) => numberOf('seed') + index);

/** The seed's runs, without those that have no step or to which `--only` leaves none. */
function runsOf(seed: number) {
  const count = Math.ceil(minutes * STEPS_PER_MINUTE);
  const chosen = [
    { name: `seed-${seed}`, traits: traitsOf(seed), steps: planOf(seed, count) },
    {
      name: `seed-${seed}-snapshots`,
      traits: snapshotTraitsOf(seed),
      steps: snapshotPlanOf(seed, count),
    },
    // Its few steps all run, however long they take.
    { name: `seed-${seed}-writers`, traits: [], steps: writerPlanOf(seed), minutes: undefined },
    { name: `seed-${seed}-clock`, traits: traitsOf(seed), steps: clockPlanOf(seed) },
  ]
    .map((run) => ({
      minutes,
      ...run,
      steps: run.steps.filter((text) => text.startsWith(values.only)),
    }))
    .filter(({ steps }) => steps.length > 0);
  if (chosen.length > 0) return chosen;
  throw new Error(`cannot run seed-${seed}: none of its steps begins with "${values.only}"`);
}

const runs = given
  ? [
      {
        name: 'steps',
        traits: given.filter(isTrait),
        steps: given.filter((text) => !isTrait(text)),
      },
    ]
  : seeds.flatMap(runsOf);

const isDistant = runs.some(({ traits }) => traits.includes('distant'));
const hasFakeClock = runs.some(({ steps }) => needsFakeClock(steps));
const obstacle =
  whyNoRealChaos() ??
  (isDistant ? whyNoLatency() : undefined) ??
  (hasFakeClock ? whyNoFakeClock() : undefined);
if (obstacle !== undefined) throw new Error(`cannot start the hosts: ${obstacle}`);
if (runs.some(({ steps }) => startsOnLastRelease(steps))) await lastRelease();
const shared = {
  binary: TEST_BINARY ?? (await buildBinary()),
  periodMs: values.measure ? 250 : 1500,
  keepsLogs: values['keep-logs'],
};

const queue = runs.values();
const failed: string[] = [];
async function work(): Promise<void> {
  for (const run of queue) {
    console.log(
      `${run.name}: starting the hosts${run.traits.map((trait) => `, ${trait}`).join('')}`,
    );
    const { hasPassed, report } = await realChaosRun({
      ...run,
      ...shared,
      onStep: (line) => console.log(`${run.name}: ${line}`),
    });
    console.log(`\n${report}\n`);
    if (!hasPassed) failed.push(run.name);
  }
}
await Promise.all(Array.from({ length: jobs }, work));
console.log(
  failed.length === 0 ? `PASSED: ${runs.length} of ${runs.length}` : `FAILED: ${failed.join(', ')}`,
);
if (failed.length > 0) process.exitCode = 1;
