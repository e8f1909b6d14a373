/** How long `copy-failed` is listed, and what it says. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { VolumeProblems } from '../../../src/main/status/problems/data/volumes.ts';
import type { Found } from '../../../src/main/status/problems/source.ts';
import { millisOf } from '../../../src/shared/model/time.ts';
import { MovingCluster } from './moving-cluster.ts';

const ALERT_DELAY_MS = 120_000;

/** As a manager lists it that has just started. */
function copyFailed({ stage, world }: MovingCluster): Found | undefined {
  const context = { store: stage.store, nowMs: stage.nowMs, turns: world.time.turns };
  return new VolumeProblems(context).read().found.find(({ code }) => code === 'copy-failed');
}

/** The longest time from the first evidence to the latest within so many seconds. */
async function evidenceMs(cluster: MovingCluster, seconds: number): Promise<number> {
  let longestMs = 0;
  for (let second = 0; second < seconds; second += 1) {
    await cluster.pass(1);
    const nowMs = cluster.stage.nowMs();
    const { sinceMs = nowMs, lastSeenMs = nowMs } = copyFailed(cluster) ?? {};
    longestMs = Math.max(longestMs, lastSeenMs - sinceMs);
  }
  return longestMs;
}

async function withCopy(): Promise<MovingCluster> {
  const cluster = await MovingCluster.withDb({}, 1n, 2);
  await cluster.setCopies(1, 'data', 300_000);
  await cluster.pass(30);
  return cluster;
}

for (const victim of ['home', 'standby'] as const) {
  test(`[PRB20] [VMOV45] a reboot of the ${victim} during a copy reaches no alert, and ends with its return`, async () => {
    for (const isSilent of [false, true]) {
      const cluster = await withCopy();
      await cluster.until('a copy begins', () => cluster.record().copyRun !== undefined);
      const runner = victim === 'home' ? cluster.home() : (cluster.others()[0] ?? assert.fail());
      runner.kill(isSilent);
      const whileAwayMs = await evidenceMs(cluster, 90);
      runner.revive();
      assert.ok(Math.max(whileAwayMs, await evidenceMs(cluster, 20)) < ALERT_DELAY_MS);
      assert.equal(copyFailed(cluster), undefined);
    }
  });
}

for (const victim of ['home', 'standby'] as const) {
  test(`[PRB14] a copy that a restart of the ${victim}'s daemon has cut is not listed`, async () => {
    const cluster = await withCopy();
    await cluster.until('a copy begins', () => cluster.record().copyRun !== undefined);
    const [home, standby = assert.fail()] = [cluster.home(), ...cluster.others()];
    const [restarted, peer] = victim === 'home' ? [home, standby] : [standby, home];
    peer.failure = () => 'connection reset';
    await cluster.until('the copy fails', () => cluster.record().copyFailure !== undefined);
    peer.failure = () => undefined;
    restarted.revive();
    await cluster.until('the next attempt succeeds', () => {
      assert.equal(copyFailed(cluster), undefined);
      return cluster.record().copyFailure === undefined;
    });
  });
}

/** A node's new abilities arrive with its next session. */
async function setRsync(cluster: MovingCluster, hasRsync: boolean): Promise<void> {
  const home = cluster.home();
  home.abilities = { ...home.abilities, hasRsync };
  home.revive();
  await cluster.pass(20);
}

test('[PRB21] a failed copy stays listed until its obstacle is gone, and not until the next copy', async () => {
  const cluster = await withCopy();
  await setRsync(cluster, false);
  assert.ok((await evidenceMs(cluster, 130)) >= ALERT_DELAY_MS);
  await setRsync(cluster, true);
  assert.equal(copyFailed(cluster), undefined);
});

test("[PRB21] a failed copy is no longer listed once the volume's node is removed", async () => {
  for (const isAttempt of [false, true]) {
    const cluster = await withCopy();
    const home = cluster.home();
    if (isAttempt) home.failure = () => 'input/output error';
    else await setRsync(cluster, false);
    await cluster.until('the copy fails', () => copyFailed(cluster) !== undefined);
    home.kill(true);
    await cluster.write((tx) => tx.nodes.remove(home.engine.id));
    await cluster.pass(5);
    assert.equal(cluster.record().copyFailure, undefined);
  }
});

test('[PRB20] a copy that keeps failing reaches the delay of an alert, across an election', async () => {
  const cluster = await withCopy();
  cluster.home().failure = () => 'input/output error';
  await cluster.until('the copy fails', () => cluster.record().copyFailure !== undefined);
  const sinceMs = millisOf(cluster.record().copyFailure?.since);
  assert.equal(await evidenceMs(cluster, 30), 0);
  cluster.stage.begin();
  assert.ok((await evidenceMs(cluster, 170)) >= ALERT_DELAY_MS);
  assert.equal(copyFailed(cluster)?.sinceMs, sinceMs);
});
