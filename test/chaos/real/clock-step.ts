/** A clock step, a move and a lost node. Afterwards, the leader's dates are hours later than those of the nodes. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { millisOf } from '../../../src/shared/model/time.ts';
import { until } from '../../support/until.ts';
import { awaitDown } from './failovers.ts';
import { FAULTS } from './faults.ts';
import { VOLUME } from './observations.ts';
import { CONVERGE_MS } from './remaining.ts';
import { noteStatedTime } from './stated-time.ts';
import type { Operation, Scene } from './step.ts';
import { ordersInDatabase, readStandby } from './stored-orders.ts';

const AHEAD_HOURS = 8;
/** Each read of a copy starts Postgres. */
const READ_EVERY_MS = 5000;

/** The clock stays ahead until the leader has stored one of its times. */
async function stepClock({ step, cluster }: Scene): Promise<void> {
  await until('the leader has stored a time that is hours ahead', CONVERGE_MS, async () => {
    const leader = await cluster.leader();
    return leader.clock.whileAhead(AHEAD_HOURS, async () => {
      const label = `--label-add=clock=${cluster.uniqueName('step')}`;
      await step.command(leader, 'node', 'update', label, leader.name);
      const storedMs = millisOf((await cluster.node(leader, leader))?.meta.updatedAt);
      return storedMs - Date.now() > (AHEAD_HOURS - 1) * 3_600_000;
    });
  });
  // By design, it is listed until the real time has caught up.
  cluster.seen.reportedCodes.push('clock');
}

const placeOrder = ({ cluster, host }: Scene): Promise<string> =>
  until('an order succeeds', CONVERGE_MS, () => cluster.clients.order(host, 'port'));

/** Looks at the copy's contents, because its date is under test. */
async function awaitCopyOf({ cluster }: Scene, item: string): Promise<void> {
  await until(`the standby copy has ${item}`, CONVERGE_MS, async () => {
    await sleep(READ_EVERY_MS);
    return (await readStandby(cluster)).items.includes(item);
  });
}

/** The leader's delays stay doubled for twice `AHEAD_HOURS`, so no step may follow this one. */
export const CLOCK_FAILOVER: Operation = {
  changes: ['nodes', 'database'],
  weight: 0,
  faults: [],
  alerts: ['clock'],
  needsThreeManagers: true,
  async run(scene) {
    const { step, cluster, host, peer } = scene;
    if (host === step.before.database)
      await step.command(peer, 'volume', 'move', VOLUME, peer.name);
    await stepClock(scene);
    // The backup and the move's source both get a later date than the copy, and have older data.
    await step.command(peer, 'backup', 'create', VOLUME);
    await step.command(peer, 'volume', 'move', VOLUME, host.name);
    await awaitCopyOf(scene, await placeOrder(scene));
    // The loss of this order shows a stated time that is too late.
    await placeOrder(scene);
    const before = await ordersInDatabase(cluster);
    const earlier = cluster.seen.orders.filter(({ item }) => before.has(item));

    await step.inject(FAULTS['power-cut'], host, async () => {
      await awaitDown(cluster, host, peer);
      const standby = await readStandby(cluster);
      const result = await step.attempt(peer, ['volume', 'failover', '--yes', VOLUME]);
      step.require(result, false);
      const assertTime = noteStatedTime({ step, earlier }, result);
      const stored = await ordersInDatabase(cluster);
      const held = earlier.filter(({ item }) => standby.items.includes(item));
      const lost = held.filter(({ item }) => !stored.has(item));
      const summary = `the database lacks ${lost.length} of the ${held.length} acknowledged orders in the standby copy on ${standby.host.name}`;
      step.measure(summary);
      await step.expect("the failover keeps the standby copy's orders", async () =>
        assert.ok(lost.length === 0, summary),
      );
      await step.expect("the failover states its copy's time", async () => assertTime(stored));
      await step.expect('the failover does not call the older backup newer', async () =>
        assert.doesNotMatch(result.stderr, /backup of .* is newer than the copy/),
      );
    });
  },
};
