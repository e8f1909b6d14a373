/**
 * What happens to tasks after their creation: a drain, an update of one task at a time, the loss of nodes, and on three
 * managers an update and the leader's death. The flags of `tasks` apply to each of these clusters.
 *
 *     npm run bench -- life
 *     npm run bench -- life -- --base e244963a
 */
import type { Bench } from './kit/bench.ts';
import { HEADLINE, type Plan, planOf, SHAPE_NAMES } from './tasks/plan.ts';
import { playAll } from './tasks/play.ts';

export const bench: Bench = {
  about: "a drain, an update one by one, the loss of nodes, three managers and the leader's death",
  hasTable: true,
  async run(session) {
    const sized = session.pick<Plan>({
      tiny: { ...HEADLINE, tasks: [8], workers: 4, once: SHAPE_NAMES },
      short: { ...HEADLINE, tasks: [1000] },
      full: HEADLINE,
    });
    const plans: readonly Plan[] = [
      { ...sized, shapes: ['one', 'update', 'drain'] },
      { ...sized, shapes: ['update'], tasks: [sized.workers], parallelism: 1, once: ['update'] },
      // Node loss gets its own cluster, because its short heartbeat period would add to the CPU
      // time of other work.
      { ...sized, shapes: ['loss'] },
      { ...sized, shapes: ['one', 'update', 'failover'], managers: 3 },
    ];
    await playAll(
      session,
      plans.map((plan) => planOf(session.args, plan)),
    );
  },
};
