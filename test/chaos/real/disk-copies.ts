/** The operations that boot a snapshot of a running host, beside it or in its place. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../support/until.ts';
import { failOver } from './failovers.ts';
import { Host } from './lab/host.ts';
import { shell } from './lab/shell.ts';
import type { Operation, Scene, StepRun } from './step.ts';

const WAIT_MS = 120_000;
/** Longer than a rebooted node waits before it starts tasks by itself. */
const OBSERVE_MS = 20_000;

/** Copies both disks into `directory`, as they are at one instant. */
export async function copyDisks(step: StepRun, host: Host, directory: string): Promise<void> {
  const frozen = step.disturb([host], { failsChecks: true, breaksDisk: true, isPlanned: true });
  const copyOf = (disk: string): string =>
    `cp --sparse=always '${host.directory}/${disk}.ext4' '${directory}/'`;
  await host.stallDisk(async () => {
    await shell(copyOf('docker'));
    await host.shell(`trap 'fsfreeze --unfreeze /var/lib/skein' EXIT
      fsfreeze --freeze /var/lib/skein; ${copyOf('skein')}`);
  });
  frozen.endMs = Date.now();
}

/** Returns a host that is off, and has the disks as a provider's snapshot would have them. */
async function snapshot({ step, cluster, host }: Scene): Promise<Host> {
  const copy = new Host('h9', cluster.options, host.binary);
  await copyDisks(step, host, copy.directory);
  return copy;
}

async function expectRefusal({ cluster, host }: Scene, copy: Host): Promise<void> {
  await until('a problem names the addresses', WAIT_MS, async () => {
    await sleep(1000);
    return (await cluster.problemLists())
      .flatMap(({ problems }) => problems)
      .some(
        ({ code, reason }) =>
          code === 'disk-copy' && reason.includes(host.address) && reason.includes(copy.address),
      );
  });
  await sleep(OBSERVE_MS);
  assert.deepEqual(await copy.containers(), [], 'the copy runs containers');
  assert.doesNotMatch(await copy.shell('ss -Hltn'), /:(443|7947)\s/, 'the copy serves traffic');
}

/** An automatic failover may come first, and a new leader needs time to find the node down. */
async function failOverFrom({ step, cluster, host, peer }: Scene): Promise<void> {
  await until('the volume has left the host', WAIT_MS, async () => {
    await sleep(2000);
    const { home, operation } = await cluster.volume();
    if (operation !== undefined) return false;
    return home?.hostname !== host.name || (await failOver(step, peer)).code === 0;
  });
}

export const DISK_COPIES = {
  'copy-beside': {
    changes: ['nodes'],
    weight: 0,
    faults: [],
    async run(scene) {
      const { cluster, host, peer } = scene;
      const copy = await snapshot(scene);
      copy.skein.start();
      await copy.powerOn();
      try {
        await expectRefusal(scene, copy);
        const { members } = await cluster.raftStatus(peer);
        assert.ok(
          members.some(({ addr }) => addr.startsWith(`${host.address}:`)),
          'the copy has replaced the original in the raft group',
        );
        await cluster.follows(host);
      } finally {
        await copy.cutPower();
        await shell(`rm -r '${copy.directory}'`);
      }
    },
  },
  'copy-in-place': {
    changes: ['nodes'],
    weight: 0,
    faults: [],
    async run(scene) {
      const { step, cluster, host, peer } = scene;
      const hasDatabase = host === step.before.database;
      if (hasDatabase) await cluster.awaitStandbyCopy();
      const copy = await snapshot(scene);
      // A new leader knows only the stored mark, which is up to a minute old.
      await sleep(host === (await cluster.leader()) ? 75_000 : 15_000);
      const outage = step.disturb([host], { isSilent: true, reboots: true });
      await host.cutPower();
      await shell(`mv '${copy.directory}'/*.ext4 '${host.directory}/'`);
      await host.powerOn();
      await expectRefusal(scene, host);
      if (hasDatabase) await failOverFrom(scene);
      const accepted = await step.attempt(peer, ['node', 'accept-disk', host.name, host.address]);
      outage.endMs = Date.now();
      step.require(accepted, false);
    },
  },
} as const satisfies Record<string, Operation>;
