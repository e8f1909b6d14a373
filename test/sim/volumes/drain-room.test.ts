/** The check of room before a drain, with a real leader. The volumes of `db` and `web` are on n1. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLog } from '../../../src/main/log.ts';
import { drainRefusals } from '../../../src/main/orchestration/leader/volume-moves/drain-room.ts';
import { NO_VOLUME_WORK } from '../../../src/main/orchestration/leader/volume-moves/volume-moves.ts';
import { volumeRecords } from '../../../src/main/workloads/volumes/stored.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { VolumeStandby } from '../../../src/shared/wire/gen/volume_records.ts';
import type { Options } from './cluster.ts';
import { MovingCluster } from './moving-cluster.ts';
import { PREVIEWS } from '../../../src/main/workloads/previews/stored.ts';
import { PreviewRecord } from '../../../src/shared/wire/gen/previews.ts';

async function open(db: Options = {}) {
  const cluster = await MovingCluster.withDb({ replicas: 0 });
  const setOthers = async (availability: NodeSpecAvailability): Promise<void> => {
    for (const id of ['n2', 'n3']) await cluster.setNode(id, { availability });
  };
  await setOthers(NodeSpecAvailability.PAUSE);
  await cluster.deploy('db', db);
  await cluster.deploy('web', { volume: 'files' });
  await cluster.pass(20);
  await setOthers(NodeSpecAvailability.ACTIVE);
  return {
    cluster,
    setFree: async (...bytes: number[]): Promise<void> => {
      for (const [at, runner] of cluster.others().entries()) {
        runner.abilities = { ...runner.abilities, freeBytes: bytes[at] ?? 0 };
        runner.revive();
      }
      await cluster.pass(10);
    },
    refusals: (sizes: Readonly<Record<string, number>>): string =>
      cluster.stage.store.view((view) => {
        const { reports, storageOf } = cluster.stage.leader();
        const work = {
          ...NO_VOLUME_WORK,
          reports,
          storageOf,
          sizeOf: (_nodeId: string, name: string) => sizes[name],
        };
        const context = { ...work, view, env: cluster.env, log: silentLog, hasWaited: () => false };
        return drainRefusals(context, 'n1')
          .map(({ text }) => text)
          .join('\n');
      }),
  };
}

test('[VMOV69] a group that fits nowhere is refused, with its largest volume and the way to proceed', async () => {
  const { cluster, setFree, refusals } = await open({ also: 'logs' });
  await setFree(100, 110);
  assert.equal(refusals({ data: 10, logs: 85 }), '');
  assert.equal(refusals({}), '');
  assert.match(
    refusals({ data: 10, logs: 95 }),
    /^there is no room for volumes data, logs together, of which logs \(95B\) is the largest: node n2 has 100B free, and needs 116B; .* "skein node drain --leave-volumes n1"$/,
  );
  cluster.home().kill(true);
  await cluster.pass(60);
  assert.equal(refusals({ data: 10, logs: 95 }), '');
});

test('[VMOV69] only nodes that the constraints allow count, and reservations need room too', async () => {
  const pinned = await open({ constraints: ['node.id==n1'] });
  await pinned.setFree(100, 100);
  assert.equal(pinned.refusals({ data: 500 }), '');
  const limited = await open({ constraints: ['node.id!=n3'] });
  await limited.setFree(100, 1000);
  assert.match(limited.refusals({ data: 500 }), /volume data \(500B\): node n2 has 100B free/);
  await limited.setFree(1000, 1000);
  await limited.cluster.deploy('db', { memoryBytes: 2 ** 50 });
  assert.match(limited.refusals({}), /lacks the resources or host ports that service db reserves/);
});

test("[VMOV69] a drain's check of free space counts a standby's spare directory and a pool as the move does", async () => {
  const { cluster, setFree, refusals } = await open();
  await setFree(100, 100);
  await cluster.setCopies(1);
  await cluster.until('a spare', () => Boolean(cluster.record().standbys[0]?.spareDirectory));
  await cluster.write((tx) => {
    const { id, ...record } = cluster.record();
    const standbys = record.standbys.map((each) => VolumeStandby.create({ ...each, bytes: 450 }));
    volumeRecords.update(tx, id, { ...record, standbys });
  });
  assert.equal(refusals({ data: 500 }), '');
  assert.match(refusals({ data: 600 }), /no room for volume data/);
  cluster.runner('n2').setPool();
  await cluster.pass(10);
  assert.equal(refusals({ data: 600 }), '');
});

test('[VMOV70] groups that each fit are refused only if they do not fit together', async () => {
  const { setFree, refusals } = await open();
  const sizes = { data: 60, files: 70 };
  await setFree(100, 70);
  assert.equal(refusals(sizes), '');
  await setFree(100, 10);
  assert.match(refusals(sizes), /data, files together, of which files \(70B\) .* not for all/);
});

test("[PRV22] a preview's volume needs no room", async () => {
  const { cluster, setFree, refusals } = await open();
  await setFree(100, 100);
  await cluster.write((tx) => {
    const { id, ...record } = cluster.record();
    volumeRecords.update(tx, id, { ...record, stack: 'pr-1' });
  });
  assert.match(refusals({ data: 500 }), /no room for volume data/);
  await cluster.write((tx) => PREVIEWS.create(tx, 'pr-1', PreviewRecord.create({ stack: 'pr-1' })));
  assert.equal(refusals({ data: 500 }), '');
});
