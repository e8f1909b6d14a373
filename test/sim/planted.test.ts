import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { text } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { longTest } from '../support/long.ts';
import { FAILOVER_BUGS } from './failover/planted.ts';
import { JOB_BUGS } from './leader/jobs/planted.ts';
import { OUTAGE_BUGS } from './leader/outage-bugs.ts';
import { LEADER_BUGS } from './leader/planted.ts';
import { REBALANCING_BUGS } from './leader/rebalancing-bugs.ts';
import { PATCH_BUGS } from './patch/planted.ts';
import { type Bug, BUGS, spoil } from './planted.ts';
import { FIXED_SEEDS } from './seeds.ts';
import { LIFE_BUGS } from './volumes/life/planted.ts';
import { VOLUME_BUGS } from './volumes/planted.ts';

const TOOL = new URL('../../tools/sim.ts', import.meta.url).pathname;

async function simulate(...words: readonly string[]): Promise<readonly [number, string]> {
  const child = spawn(process.execPath, [TOOL, ...words], { stdio: ['ignore', 'pipe', 'inherit'] });
  const [printed, [status]] = await Promise.all([text(child.stdout), once(child, 'close')]);
  assert(typeof status === 'number');
  return [status, printed];
}

/** Where the code has moved on, a seed may find a bug no more; then one of the next does. */
const SEEDS = '200';

/** By the tool's flag. This process has no planted bug, so it plays the seeds for comparison. */
const SIMULATIONS = {
  '--only-outcomes': () => import('./simulation.ts'),
  '--leader': () => import('./leader/simulation.ts'),
  '--outages': () => import('./leader/outages.ts'),
  '--rebalancing': () => import('./leader/rebalancing.ts'),
  '--jobs': () => import('./leader/jobs/simulation.ts'),
  '--volumes': () => import('./volumes/simulation.ts'),
  '--volume-life': () => import('./volumes/life/simulation.ts'),
  '--failover': () => import('./failover/simulation.ts'),
  '--patch': () => import('./patch/simulation.ts'),
};
type Mode = keyof typeof SIMULATIONS;

/** The simulation's own test shows that the seeds up to this one pass without a bug. */
const PLAYED_ELSEWHERE: Partial<Record<Mode, bigint>> = FIXED_SEEDS;

/** Several bugs are found by the same seed, which needs only one run without a bug. */
const withoutBug = new Map<string, Promise<{ readonly failure: Error | null }>>();

async function find(t: TestContext, mode: Mode, name: string, { seed }: Bug): Promise<void> {
  const range = ['--seeds', SEEDS, '--from', String(seed), '--until-found'];
  const [status, printed] = await simulate(mode, '--plant', name, ...range);
  assert.equal(status, 1, printed);
  const [, found] = /^failing seeds: (\d+)$/m.exec(printed) ?? [];
  assert.ok(found !== undefined, printed);
  if (found !== String(seed)) t.diagnostic(`seed ${found} finds it, and no longer ${seed}`);
  if (BigInt(found) <= (PLAYED_ELSEWHERE[mode] ?? 0n)) return;
  const { playSeed } = await SIMULATIONS[mode]();
  const { failure } = await withoutBug.getOrInsertComputed(`${mode} ${found}`, () =>
    playSeed(BigInt(found), undefined, mode === '--only-outcomes' ? 'outcomes' : 'all'),
  );
  assert.equal(failure, null, `seed ${found} fails without the bug too: ${failure?.message}`);
}

for (const [name, bug] of Object.entries(BUGS)) {
  longTest(`a planted bug is found by its outcomes alone: ${bug.what}`, (t) =>
    find(t, '--only-outcomes', name, bug),
  );
}

for (const [name, bug] of Object.entries(LEADER_BUGS)) {
  longTest(`a bug planted in the leader is found: ${bug.what}`, (t) =>
    find(t, '--leader', name, bug),
  );
}

for (const [name, bug] of Object.entries(OUTAGE_BUGS)) {
  longTest(`a bug planted in outages is found: ${bug.what}`, (t) =>
    find(t, '--outages', name, bug),
  );
}

for (const [name, bug] of Object.entries(REBALANCING_BUGS)) {
  longTest(`a bug planted in rebalancing is found: ${bug.what}`, (t) =>
    find(t, '--rebalancing', name, bug),
  );
}

for (const [name, bug] of Object.entries(JOB_BUGS)) {
  longTest(`a bug planted in a job is found: ${bug.what}`, (t) => find(t, '--jobs', name, bug));
}

for (const [name, bug] of Object.entries(VOLUME_BUGS)) {
  longTest(`a bug planted in volumes is found: ${bug.what}`, (t) =>
    find(t, '--volumes', name, bug),
  );
}

for (const [name, bug] of Object.entries(LIFE_BUGS)) {
  longTest(`a bug planted in the life of a volume is found: ${bug.what}`, (t) =>
    find(t, '--volume-life', name, bug),
  );
}

for (const [name, bug] of Object.entries(FAILOVER_BUGS)) {
  longTest(`a bug planted in leases is found: ${bug.what}`, (t) =>
    find(t, '--failover', name, bug),
  );
}

for (const [name, bug] of Object.entries(PATCH_BUGS)) {
  longTest(`a bug planted in the patch is found: ${bug.what}`, (t) =>
    find(t, '--patch', name, bug),
  );
}

const ALL_BUGS = {
  ...BUGS,
  ...LEADER_BUGS,
  ...OUTAGE_BUGS,
  ...REBALANCING_BUGS,
  ...JOB_BUGS,
  ...VOLUME_BUGS,
  ...LIFE_BUGS,
  ...FAILOVER_BUGS,
  ...PATCH_BUGS,
};

test('every bug can still be planted', async () => {
  for (const bug of Object.values(ALL_BUGS))
    spoil(await readFile(new URL(`../../${bug.file}`, import.meta.url), 'utf8'), bug);
});

test('the documentation names every bug, and the seed that finds it', async () => {
  const page = await readFile(new URL('README.md', import.meta.url), 'utf8');
  for (const [name, { what, seed }] of Object.entries(ALL_BUGS)) {
    const row = `| \`${name}\` | ${what} | ${seed} |`;
    assert.ok(page.includes(row), `test/sim/README.md has no ${row}`);
  }
});

test('canary: a bug that no longer has its place in the code is not planted silently', () => {
  const bug = { file: 'a.ts', changes: [{ right: 'right()', wrong: 'wrong()' }] };
  assert.equal(spoil('x; right(); y', bug), 'x; wrong(); y');
  assert.throws(() => spoil('x; y', bug), /no place for the bug/);
});
