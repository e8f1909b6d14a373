/**
 * The headline: services of a Compose stack, with a network and a published port, from `service create` to RUNNING.
 * The manager is a real one with its log on disk, and the simulated workers make the calls of Skein's.
 *
 *     npm run bench
 *     npm run bench -- tasks -- --tasks 5000,50000 --base c30df389
 *     npm run bench -- tasks -- --docker --shapes one,many
 */
import type { Bench, Session } from './kit/bench.ts';
import { median } from './kit/stats.ts';
import { percentOf, sentBytes, threadsOf } from './tasks/figures.ts';
import type { Measured } from './tasks/measure.ts';
import { HEADLINE, type Plan, planOf } from './tasks/plan.ts';
import { play, type Result } from './tasks/play.ts';

const CHANGES = ['update', 'restart'] as const;
const ONE: Plan = { ...HEADLINE, shapes: ['one', ...CHANGES] };
const MANY: Plan = { ...HEADLINE, shapes: ['many'] };

const PLANS = {
  tiny: [{ ...ONE, tasks: [20], workers: 4, shapes: ['many', ...CHANGES], replicas: 5, rounds: 1 }],
  short: [
    { ...HEADLINE, shapes: ['one', 'update'], once: ['update'] },
    { ...MANY, rounds: 2 },
  ],
  full: [
    { ...ONE, tasks: [5000, 50_000] },
    { ...MANY, rounds: 5 },
    { ...HEADLINE, shapes: ['one', 'many'], like: 'docker', docker: true },
  ],
} as const satisfies Record<string, readonly Plan[]>;

const whole = (value: number): string => Math.round(value).toLocaleString('en');

function summary({ scenario, sides }: Result): string {
  const rounds = sides.get('skein') ?? [];
  const of = (figure: (measured: Measured) => number): string => whole(median(rounds.map(figure)));
  const shares = threadsOf(rounds).map((name) => `${name} ${of((m) => percentOf(m, name))} %`);
  const speed =
    rounds[0]?.tasks === 1
      ? `${of((m) => sentBytes(m) / m.traffic.length)} bytes to the average node`
      : `${of((m) => (m.tasks * 1000) / m.wallMs)} tasks a second`;
  return [
    scenario,
    `  ${speed}: RUNNING after ${of((m) => m.wallMs)} ms, known to all nodes after ${of((m) => m.deliveredMs)} ms`,
    `  ${of((m) => m.cpuMs)} ms of the manager's CPU: ${shares.join(', ')}`,
  ].join('\n');
}

async function run(session: Session): Promise<void> {
  const { args } = session;
  const results: Result[] = [];
  const plans = args.length > 0 ? [planOf(args, HEADLINE)] : session.pick<readonly Plan[]>(PLANS);
  for (const plan of plans) results.push(...(await play(session, plan)));
  session.note('\nSkein, with simulated workers that start no containers:');
  for (const result of results) session.note(summary(result));
}

export const bench: Bench = {
  about: 'the headline: services with a network and a port, from creation to RUNNING',
  run,
};
