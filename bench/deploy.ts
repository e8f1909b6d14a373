/**
 * A real `skein stack deploy` of ten services, in a cluster that already runs many. The workers are simulated.
 *
 *     npm run bench -- deploy
 *     npm run bench -- deploy -- --services 100,500 --rounds 5 --base e244963a
 */
import { Undo } from '../test/support/undo.ts';
import { deployStack, tasksOf } from './deploy/stacks.ts';
import type { Bench, Session } from './kit/bench.ts';
import { CannotRun } from './kit/cannot-run.ts';
import { count, parseFlags } from './kit/flags.ts';
import { sorted } from './kit/stats.ts';
import { reportFigures } from './tasks/figures.ts';
import { measure, type Measured } from './tasks/measure.ts';
import { conditionsOf, HEADLINE, type Plan } from './tasks/plan.ts';
import { reportGrowth, reportRatios } from './tasks/ratios.ts';
import { openSides, type Side } from './tasks/sides.ts';
import { type Row, table } from './tasks/table.ts';

/**
 * The number of services in a measured stack, and the maximum in a stack that only fills the
 * cluster.
 */
const SERVICES = { measured: 10, filling: 100 } as const;

const SHORT = { services: '100,1000', workers: 20, rounds: 3 };
const DEFAULTS = {
  tiny: { services: '10', workers: 2, rounds: 1 },
  short: SHORT,
  full: { ...SHORT, rounds: 7 },
};

function optionsOf({ args, size }: Session): { sizes: readonly number[]; plan: Plan } {
  const text = { type: 'string' } as const;
  const options = { services: text, workers: text, rounds: text, base: text };
  const flags = parseFlags({ args: [...args], options });
  const defaults = DEFAULTS[size];
  const list = flags.services ?? defaults.services;
  const sizes = sorted(list.split(',').flatMap((each) => count('services', each) ?? []));
  if (sizes.some((services) => services % SERVICES.measured !== 0))
    throw new CannotRun(`--services takes multiples of ${SERVICES.measured}, not "${list}"`);
  const workers = count('workers', flags.workers) ?? defaults.workers;
  const rounds = count('rounds', flags.rounds) ?? defaults.rounds;
  return { sizes, plan: { ...HEADLINE, workers, rounds, base: flags.base } };
}

async function fill(side: Side, from: number, to: number): Promise<void> {
  for (let present = from; present < to; present += SERVICES.filling)
    await deployStack(side, `stack${present}`, Math.min(SERVICES.filling, to - present));
}

/** Times one stack deploy per round on each side. The stacks are not removed between rounds. */
async function measureRounds(sides: readonly Side[], rounds: number, beside: number) {
  const measured = new Map<string, Measured[]>();
  for (let round = 0; round < rounds; round += 1) {
    const present = beside + round * SERVICES.measured;
    const expected = { running: tasksOf(present + SERVICES.measured), hasManyNetworks: true };
    const timed = { shape: 'stack deploy', tasks: tasksOf(SERVICES.measured), expected };
    for (const side of round % 2 === 0 ? sides : sides.toReversed()) {
      const deploy = () => deployStack(side, `stack${present}`, SERVICES.measured);
      measured.getOrInsert(side.name, []).push(await measure(side, timed, deploy));
    }
  }
  return measured;
}

const scenarioOf = ({ work, conditions }: Row): string => `${work}: ${conditions}`;

async function run(session: Session): Promise<void> {
  const { sizes, plan } = optionsOf(session);
  const conditions = conditionsOf(plan);
  using undo = new Undo();
  await using stack = new AsyncDisposableStack();
  session.note(`starting ${conditions} ...`);
  const sides = await openSides(session, plan, { undo, stack });
  const rows = new Map<number, Row>();
  let present = 0;
  for (const size of sizes) {
    const beside = Math.max(size, present);
    const services = `${beside.toLocaleString('en')} services`;
    session.note(`  filling the cluster with ${services} ...`);
    await Promise.all(sides.map((side) => fill(side, present, beside)));
    session.note(`  measuring a deploy of ${SERVICES.measured} more ...`);
    const measured = await measureRounds(sides, plan.rounds, beside);
    present = beside + plan.rounds * SERVICES.measured;
    const row = { work: `stack deploy beside ${services}`, conditions, sides: measured };
    rows.set(beside, row);
    const scenario = scenarioOf(row);
    for (const [side, rounds] of measured) reportFigures(session, { scenario, side }, rounds);
    reportRatios(session, scenario, measured);
    const tenth = rows.get(beside / 10);
    if (tenth !== undefined) reportGrowth(session, scenarioOf(tenth), tenth.sides, measured);
  }
  session.note(table([...rows.values()]));
}

export const bench: Bench = {
  about: 'a real "stack deploy" of ten services, beside 100 and 1,000 others',
  hasTable: true,
  run,
};
