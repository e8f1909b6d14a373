/** The agent's backoff against the leader's deadlines. A node's tasks are replaced only once it is DOWN. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Random } from '../../../shared/kit/random.ts';
import { Backoff } from './core/backoff.ts';
import { NODES, Registry } from '../leader/nodes/core/registry.ts';
import { ResponsiveTime } from '../leader/nodes/core/responsive-time.ts';

const TICK_MS = 250;

type Outage = {
  readonly nodes: number;
  /** No manager accepts a connection for this long. */
  readonly downMs: number;
  /** Sessions that the manager can open; it turns further nodes away. */
  readonly perSecond?: number;
  /** Otherwise only the connections were lost, each just before its heartbeat. */
  readonly newLeader: boolean;
};

/** All nodes lose their sessions at time 0, and the node `dead` never returns. */
function play({ nodes, downMs, perSecond = Infinity, newLeader }: Outage) {
  const random = new Random(1n);
  const below = (limit: number): number => random.below(limit);
  const ids = ['dead', ...Array.from({ length: nodes - 1 }, (_, i) => `n${i}`)];
  const before = new Registry();
  for (const id of ids) before.register(id, 'old', -NODES.heartbeatPeriodMs);
  for (const id of ids) before.beat(id, -NODES.heartbeatPeriodMs, below);
  const registry = newLeader ? new Registry() : before;
  if (newLeader) for (const id of ids) registry.expect(id, downMs);
  const workers = ids.slice(1).map((id) => {
    const backoff = new Backoff();
    backoff.windowMs = before.reconnectWindowMs;
    return { id, backoff, isBack: false, atMs: backoff.next(below) };
  });
  const clock = new ResponsiveTime();
  const downAtMs = new Map<string, number>();
  let [attempts, backMs] = [0, 0];
  for (let ms = 0; !downAtMs.has('dead') || workers.some(({ isBack }) => !isBack); ms += TICK_MS) {
    let room = (perSecond * TICK_MS) / 1000;
    for (const worker of workers.filter(({ atMs }) => atMs <= ms)) {
      const tries = !worker.isBack;
      if (tries) {
        attempts += 1;
        backMs = ms - downMs;
        worker.isBack = ms >= downMs && (room -= 1) >= 0;
      }
      if (tries && worker.isBack) registry.register(worker.id, 'new', clock.at(ms));
      const { id, isBack, backoff } = worker;
      worker.atMs += isBack ? registry.beat(id, clock.at(ms), below) : backoff.next(below);
    }
    clock.tick(TICK_MS, room < 0);
    for (const id of registry.due(clock.at(ms))) if (!downAtMs.has(id)) downAtMs.set(id, ms);
  }
  assert.deepEqual([...downAtMs.keys()], ['dead']);
  return { attempts: attempts / workers.length, backMs, foundMs: downAtMs.get('dead') };
}

test('[AGT18] [HBT13] 5,000 nodes return to a restarted manager in one window, most at their first attempt', () => {
  const { attempts, backMs } = play({ nodes: 5000, downMs: 4000, perSecond: 600, newLeader: true });
  assert.ok(attempts < 1.4, `${attempts} attempts`);
  assert.ok(backMs <= 12_500, `${backMs} ms`);
});

test('[AGT18] nodes stay evenly spread over a long outage', () => {
  const { backMs } = play({ nodes: 5000, downMs: 60_000, perSecond: 600, newLeader: true });
  assert.ok(backMs <= 12_500, `${backMs} ms`);
});

test('[HBT13] no node is DOWN for a turn that comes after its heartbeat deadline', () => {
  assert.equal(play({ nodes: 5000, downMs: 9000, newLeader: false }).foundMs, 10_000 + 12_500);
});

test('[HBT8] [HBT13] no node is DOWN because a slow manager has turned it away several times', () => {
  const { backMs } = play({ nodes: 5000, downMs: 4000, perSecond: 80, newLeader: true });
  assert.ok(backMs > 60_000, `${backMs} ms`);
});

test('[HBT13] a dead node of a small cluster gets no extra time', () => {
  for (const nodes of [3, 200]) {
    assert.equal(play({ nodes, downMs: 0, newLeader: false }).foundMs, 10_000);
    assert.equal(play({ nodes, downMs: 0, newLeader: true }).foundMs, 30_000);
  }
});
