/**
 * `npm run sim -- --seed N` plays one seed of the simulation and shows its trace and digest;
 * `npm run sim -- --seeds COUNT --from N` plays many and shows those that fail. With `--plant BUG` the
 * code has that bug, and with `--until-found` the first failing seed is the last. `--only-outcomes` does
 * not look into managers while they work: a bug then shows only by what becomes of it. With `--leader` it
 * is the simulation of a leader and its workers, with `--outages` that of restarts and partitions, with
 * `--rebalancing` that of moves, with `--spread` that of the spread after updates,
 * with `--jobs` that of the features' jobs, with `--volumes` that of named volumes,
 * with `--volume-life` that of a stack's volumes from their creation to their removal,
 * with `--failover` that of their leases, and with `--patch` that of `skein cluster patch`.
 */
import { parseArgs } from 'node:util';
import { FAILOVER_BUGS } from '../test/sim/failover/planted.ts';
import { JOB_BUGS } from '../test/sim/leader/jobs/planted.ts';
import { OUTAGE_BUGS } from '../test/sim/leader/outage-bugs.ts';
import { LEADER_BUGS } from '../test/sim/leader/planted.ts';
import { REBALANCING_BUGS } from '../test/sim/leader/rebalancing-bugs.ts';
import { PATCH_BUGS } from '../test/sim/patch/planted.ts';
import { BUGS, plant } from '../test/sim/planted.ts';
import { LIFE_BUGS } from '../test/sim/volumes/life/planted.ts';
import { VOLUME_BUGS } from '../test/sim/volumes/planted.ts';

const { values } = parseArgs({
  options: {
    leader: { type: 'boolean', default: false },
    outages: { type: 'boolean', default: false },
    rebalancing: { type: 'boolean', default: false },
    spread: { type: 'boolean', default: false },
    jobs: { type: 'boolean', default: false },
    volumes: { type: 'boolean', default: false },
    'volume-life': { type: 'boolean', default: false },
    failover: { type: 'boolean', default: false },
    patch: { type: 'boolean', default: false },
    seed: { type: 'string' },
    seeds: { type: 'string', default: '100' },
    from: { type: 'string', default: '1' },
    quiet: { type: 'boolean', default: false },
    plant: { type: 'string' },
    'only-outcomes': { type: 'boolean', default: false },
    'until-found': { type: 'boolean', default: false },
  },
});

function simulation() {
  if (values.outages)
    return { bugs: OUTAGE_BUGS, load: () => import('../test/sim/leader/outages.ts') };
  if (values.rebalancing)
    return { bugs: REBALANCING_BUGS, load: () => import('../test/sim/leader/rebalancing.ts') };
  if (values.spread) return { bugs: {}, load: () => import('../test/sim/leader/spread.ts') };
  if (values.jobs)
    return { bugs: JOB_BUGS, load: () => import('../test/sim/leader/jobs/simulation.ts') };
  if (values.volumes)
    return { bugs: VOLUME_BUGS, load: () => import('../test/sim/volumes/simulation.ts') };
  if (values['volume-life'])
    return { bugs: LIFE_BUGS, load: () => import('../test/sim/volumes/life/simulation.ts') };
  if (values.failover)
    return { bugs: FAILOVER_BUGS, load: () => import('../test/sim/failover/simulation.ts') };
  if (values.patch)
    return { bugs: PATCH_BUGS, load: () => import('../test/sim/patch/simulation.ts') };
  if (values.leader)
    return { bugs: LEADER_BUGS, load: () => import('../test/sim/leader/simulation.ts') };
  return { bugs: BUGS, load: () => import('../test/sim/simulation.ts') };
}

const { bugs, load } = simulation();
if (values.plant !== undefined) plant(values.plant, bugs);
// Only now, so that it is loaded with the bug.
const { playSeed } = await load();
const judge = values['only-outcomes'] ? 'outcomes' : 'all';

/** What a replay needs besides the seed. */
const flags = [
  values.leader ? ' --leader' : '',
  values.outages ? ' --outages' : '',
  values.rebalancing ? ' --rebalancing' : '',
  values.spread ? ' --spread' : '',
  values.jobs ? ' --jobs' : '',
  values.volumes ? ' --volumes' : '',
  values['volume-life'] ? ' --volume-life' : '',
  values.failover ? ' --failover' : '',
  values.patch ? ' --patch' : '',
  values.plant === undefined ? '' : ` --plant ${values.plant}`,
  values['only-outcomes'] ? ' --only-outcomes' : '',
].join('');

async function playOne(seed: bigint): Promise<void> {
  const { digest, counts, failure } = await playSeed(
    seed,
    values.quiet ? undefined : console.log,
    judge,
  );
  console.log(counts);
  if (failure !== null) console.log(failure);
  console.log(`seed ${seed}: ${failure === null ? 'ok' : 'FAILED'}, digest ${digest}`);
  if (failure !== null) process.exitCode = 1;
}

async function playMany(from: bigint, count: bigint): Promise<void> {
  const failed: bigint[] = [];
  let played = 0;
  for (let seed = from; seed < from + count; seed += 1n) {
    const { failure } = await playSeed(seed, undefined, judge);
    played += 1;
    if (failure === null) continue;
    failed.push(seed);
    console.log(`seed ${seed}: ${failure.message.split('\n')[0]}`);
    console.log(`  npm run sim --${flags} --seed ${seed}`);
    if (values['until-found']) break;
  }
  console.log(`${played - failed.length} of ${played} seeds are fine, from ${from} on`);
  if (failed.length > 0) {
    console.log(`failing seeds: ${failed.join(' ')}`);
    process.exitCode = 1;
  }
}

if (values.seed === undefined) await playMany(BigInt(values.from), BigInt(values.seeds));
else await playOne(BigInt(values.seed));
