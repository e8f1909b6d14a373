/** One manager on a log in memory, whose leadership comes and goes: without raft little else happens. */
import { LeaderClock } from '../../../src/main/orchestration/leader/clock.ts';
import { openMemoryStore } from '../../../src/main/cluster/store/testing/memory-log.ts';
import type { World } from '../world.ts';
import { SimulatedLeader } from './leader.ts';
import type { Stage } from './stage.ts';

export function alone(world: World): Stage {
  const { time } = world;
  let errorMs = 0;
  let commitMsMax = 0;
  const newClock = (): LeaderClock => new LeaderClock(() => time.nowMs() + errorMs);
  let clock = newClock();
  const nowMs = (): number => clock.nowMs();
  const { store, log } = openMemoryStore(world.env(nowMs), {
    defer: (run) => void time.turns.soon(run),
    later: (commit) => {
      if (commitMsMax === 0) queueMicrotask(commit);
      else time.after(world.upTo(commitMsMax), commit);
    },
  });
  const host = { name: 'm1', world, store, clock: () => clock, clockErrorMs: () => errorMs };
  const leader = new SimulatedLeader(host);

  function end(): void {
    leader.end();
    log.loseLeadership();
  }

  /** As another manager would: its clock knows nothing of the last one's. */
  function begin(): void {
    end();
    log.gainLeadership();
    clock = newClock();
    leader.begin();
  }

  return {
    store,
    nowMs,
    lossPercent: 3,
    leader: () => leader,
    open: async () => begin(),
    begin,
    end,
    delayCommits: (msMax) => (commitMsMax = msMax),
    clockErrorMs: () => errorMs,
    setClock: (ms) => (errorMs = ms),
  };
}
