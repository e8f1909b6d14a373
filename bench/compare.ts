/**
 * Compares Docker's manager with Skein's, using the same services and Docker-like workers. Docker's
 * needs root and a Docker Engine. In plans without a network, a minimal manager that only answers
 * calls (the *floor*) runs too. The flags are those of `tasks`.
 *
 *     npm run bench -- compare --full
 *     npm run bench -- compare -- --tasks 5000 --no-network --report each --rounds 3
 */
import type { Bench } from './kit/bench.ts';
import { HEADLINE, type Plan, planOf } from './tasks/plan.ts';
import { playAll } from './tasks/play.ts';

const NETWORKED: Plan = { ...HEADLINE, like: 'docker', docker: true, floor: true };
const PLAIN: Plan = { ...NETWORKED, network: false };
const EACH: Plan = { ...PLAIN, report: 'each' };

const TINY = { tasks: [50], workers: 5, rounds: 1, once: ['one'] } as const;
const PLANS: Readonly<Record<'tiny' | 'short' | 'full', readonly Plan[]>> = {
  tiny: [NETWORKED, EACH].map((plan) => ({ ...plan, ...TINY })),
  short: [{ ...EACH, tasks: [1000] }],
  full: [
    { ...NETWORKED, shapes: ['one', 'many', 'update'] },
    { ...PLAIN, tasks: [5000, 20_000] },
    EACH,
    // Docker's manager needs many minutes for this, so it runs only once.
    { ...EACH, tasks: [20_000], once: ['one'] },
  ],
};

export const bench: Bench = {
  about: "Docker's swarm manager and Skein's under the same services and simulated workers",
  hasTable: true,
  async run(session) {
    const { args } = session;
    await playAll(session, args.length > 0 ? [planOf(args, NETWORKED)] : session.pick(PLANS));
  },
};
