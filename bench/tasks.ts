/**
 * Services of a Compose stack, with a network and a published port, from `service create` to RUNNING.
 * The manager is a real one with its log on disk, and the simulated workers make the calls of Skein's.
 *
 *     npm run bench -- tasks
 *     npm run bench -- tasks -- --tasks 5000,50000 --base c30df389
 *     npm run bench -- tasks -- --docker --shapes one,many
 */
import type { Bench } from './kit/bench.ts';
import { HEADLINE, type Plan, planOf } from './tasks/plan.ts';
import { playAll } from './tasks/play.ts';

const CHANGES = ['update', 'restart'] as const;
const ONE: Plan = { ...HEADLINE, shapes: ['one', ...CHANGES] };
const MANY: Plan = { ...HEADLINE, shapes: ['many'] };

const PLANS = {
  tiny: [{ ...ONE, tasks: [20], workers: 4, shapes: ['many', ...CHANGES], replicas: 5, rounds: 1 }],
  short: [{ ...HEADLINE, shapes: ['one', 'update'] }],
  full: [
    { ...ONE, tasks: [5000, 50_000] },
    { ...MANY, rounds: 5 },
    { ...HEADLINE, shapes: ['one', 'many'], like: 'docker', docker: true },
  ],
} as const satisfies Record<string, readonly Plan[]>;

export const bench: Bench = {
  about: 'services with a network and a port are created and updated',
  hasTable: true,
  async run(session) {
    const { args } = session;
    await playAll(
      session,
      args.length > 0 ? [planOf(args, HEADLINE)] : session.pick<readonly Plan[]>(PLANS),
    );
  },
};
