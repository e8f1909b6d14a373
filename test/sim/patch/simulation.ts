/** `skein cluster patch` against the real leader: runs that fail, and then one that must succeed (README.md). */
import assert from 'node:assert/strict';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { Choices } from '../leader/choices.ts';
import { linesOf } from '../leader/print.ts';
import type { RunResult } from '../leader/simulation.ts';
import type { Listen } from '../trace.ts';
import { errorOf } from '../world.ts';
import { TIMEOUT_MS } from './command.ts';
import { Invariants } from './invariants.ts';
import { drawLayout } from './layout.ts';
import { Site } from './site.ts';
import { Attempt, FAULTS, type Trouble } from './trouble.ts';

const { ACTIVE, PAUSE } = NodeSpecAvailability;
/** For the leader to act on what the command has left. */
const SETTLE_S = 60;

function drawTrouble(random: Choices, servers: number): Trouble {
  const isInterrupted = random.chance(35);
  return {
    fault: !isInterrupted || random.chance(25) ? random.pick(FAULTS) : undefined,
    // The servers with data come last.
    spared: random.below(2 * servers),
    interruption: isInterrupted ? random.pick(['killed', 'lost'] as const) : undefined,
    point: 1 + random.below(22 * servers),
    reads: random.chance(50) ? 0 : random.below(200),
  };
}

async function play(site: Site, random: Choices, count: (what: string) => void): Promise<void> {
  const { cluster, world, servers } = site;
  world.note(JSON.stringify(site.layout));
  await site.open();
  const invariants = new Invariants(site);
  const leavesVolumes = random.chance(10);
  const outlastsTimeout = site.services
    .values()
    .some(({ graceS = 0 }) => 1000 * graceS > TIMEOUT_MS);
  const troubles = Array.from({ length: random.pick([0, 1, 1, 1, 2]) }, () =>
    drawTrouble(random, servers.length),
  );
  for (;;) {
    const trouble = troubles.shift();
    world.note(`the command begins: ${JSON.stringify(trouble)}`);
    const attempt = new Attempt(site, invariants, trouble);
    const outcome = await attempt.run({ leavesVolumes });
    for (const what of [outcome, ...attempt.struck]) count(what);
    if (outcome === 'patched' && !attempt.struck.has('engine')) return invariants.checkPatched();
    if (outcome === 'refused' && !invariants.hasFailed) {
      // The only obstacle that a layout can have.
      assert.match(attempt.error?.message ?? '', /: it is paused, so /);
      const paused = servers.find(({ availability }) => availability === PAUSE) ?? assert.fail();
      await cluster.setNode(paused.id, { availability: ACTIVE });
      paused.availability = ACTIVE;
      await cluster.pass(SETTLE_S);
      if (trouble) troubles.unshift(trouble);
      continue;
    }
    const hasCause = attempt.struck.size > 0 || (outlastsTimeout && site.isBusy);
    assert.ok(hasCause, `the command fails without a fault: ${attempt.error?.message}`);
    if (outcome === 'killed') await cluster.pass(random.pick([0, 1, 20]));
    else {
      await cluster.pass(SETTLE_S);
      invariants.checkEnd();
    }
    assert.notEqual(outcome, 'patched', 'the command succeeds, and a server starts no container');
    attempt.repair();
    if (outlastsTimeout) await site.untilIdle();
    await site.untilUp();
    await cluster.pass(outcome === 'killed' && attempt.struck.size === 1 ? 5 : 15);
  }
}

export async function playSeed(seed: bigint, listen?: Listen): Promise<RunResult> {
  const random = new Choices(~seed);
  using site = new Site(drawLayout(random), seed, listen);
  const counts: Record<string, number> = {};
  const count = (what: string): void => void (counts[what] = (counts[what] ?? 0) + 1);
  let failure: Error | null = null;
  try {
    await play(site, random, count);
  } catch (error) {
    failure = errorOf(error);
    site.world.note(`FAILED: ${failure.message}`);
    for (const line of site.cluster.stage.store.view(linesOf)) site.world.note(line);
  }
  return { seed, digest: site.world.digest(), counts, failure };
}
