/** Failovers choose by a volume's history, whatever the clocks have said. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planFailover } from '../../../src/main/workloads/volumes/moves/failover.ts';
import { volumeRecords } from '../../../src/main/workloads/volumes/stored.ts';
import { unusedCopySentences } from '../../../src/shared/model/data/failover-mismatch.ts';
import { completeCopiesOf } from '../../../src/shared/model/data/volume-moves.ts';
import { hostDate } from '../../../src/shared/model/host-time.ts';
import { SetAsideDataReason } from '../../../src/shared/wire/gen/volume_records.ts';
import { FailOverVolumeRequest } from '../../../src/shared/wire/gen/volumes.ts';
import { MovingCluster } from './moving-cluster.ts';

const keptCopies = (cluster: MovingCluster) =>
  cluster.record().setAside.filter(({ reason }) => reason === SetAsideDataReason.LAST_COPY);

/** As an older version has stored them. */
const forgetPositions = (cluster: MovingCluster): Promise<void> =>
  cluster.write((tx) => {
    for (const { id, value } of volumeRecords.all(tx)) {
      const standbys = value.standbys.map((each) => ({ ...each, position: undefined }));
      volumeRecords.update(tx, id, { ...value, standbys });
    }
  });

for (const isOld of [false, true]) {
  test(`[VMOV120] after a clock was ahead, a failover prefers ${isOld ? "an older version's" : 'a'} later copy to the source of a move`, async () => {
    const cluster = await MovingCluster.withDb({}, 1n, 2);
    cluster.stage.setClock(8 * 3_600_000);
    await cluster.pass(2);
    cluster.stage.setClock(0);
    await cluster.pass(60);
    const former = cluster.home();
    await cluster.move();
    await cluster.until('it has moved', () => cluster.home() !== former);
    await cluster.settle();
    await cluster.setCopies(1);
    await cluster.until('there are two copies', () => !!cluster.record().standbys[0]?.previous);
    cluster.home().kill(true);
    await cluster.pass(120);
    if (isOld) await forgetPositions(cluster);
    const copy = cluster.record().standbys[0] ?? assert.fail();
    await cluster.failOver();
    assert.equal(cluster.record().operation?.sourceDirectory, copy.directory);
    await cluster.settle();
    assert.deepEqual(keptCopies(cluster), []);
  });
}

test('[VMOV143] after a clock was ahead, a failover to the source of a move states which writes it loses', async () => {
  const cluster = await MovingCluster.withDb({}, 1n, 2);
  cluster.stage.setClock(8 * 3_600_000);
  await cluster.pass(2);
  cluster.stage.setClock(0);
  await cluster.pass(60);
  const former = cluster.home();
  await cluster.move();
  await cluster.until('it has moved', () => cluster.home() !== former);
  const movedMs = cluster.world.time.nowMs();
  const lastKeptMs = Number(cluster.latest.get('data'));
  await cluster.settle();
  await cluster.pass(60);
  cluster.home().kill(true);
  await cluster.pass(120);
  await cluster.failOver();
  cluster.accept('data', (data) => Number(data) === lastKeptMs);
  const statedMs = hostDate(cluster.record().operation?.dataAt).getTime();
  assert.ok(lastKeptMs <= statedMs && statedMs <= movedMs, `off by ${statedMs - movedMs} ms`);
  await cluster.settle();
  assert.equal(cluster.home(), former);
});

async function withTwoCopies() {
  const cluster = await MovingCluster.withDb({}, 1n, 3);
  await cluster.setCopies(2);
  await cluster.until('both have a copy', () => completeCopiesOf(cluster.record()).length === 2);
  cluster.home().kill(true);
  await cluster.pass(60);
  const [newer, older] = completeCopiesOf(cluster.record());
  assert.ok(newer && older);
  const warnings = (): string => {
    const request = FailOverVolumeRequest.create({ id: cluster.record().id });
    const { summary } = cluster.stage.store.view((view) => planFailover(view, request));
    const { source, positions } = summary;
    return unusedCopySentences(cluster.record(), source?.nodeId, positions['data']).join();
  };
  return { cluster, newer, older, warnings };
}

test('[VMOV121] the newer copy of a standby that is down is named, set aside and not overwritten', async () => {
  const { cluster, newer, warnings } = await withTwoCopies();
  const standby = cluster.runner(newer.place?.nodeId);
  const held = () => [...standby.directories].find(([key]) => key.includes(newer.directory))?.[1];
  const data = held()?.data ?? assert.fail();
  standby.kill(true);
  await cluster.pass(120);
  assert.match(warnings(), new RegExp(`is newer, .* set aside as data.skein-${newer.directory}$`));
  await cluster.failOver();
  await cluster.settle();
  standby.revive();
  await cluster.until('it has two new copies', () =>
    cluster.record().standbys.some(({ previous }) => previous?.epoch === cluster.record().epoch),
  );
  assert.deepEqual(
    keptCopies(cluster).map(({ directory }) => directory),
    [newer.directory],
  );
  assert.equal(held()?.data, data);
});

test('[VMOV121] another copy is set aside only if history does not prove it older', async () => {
  for (const isOld of [false, true]) {
    const { cluster, older, warnings } = await withTwoCopies();
    if (isOld) await forgetPositions(cluster);
    assert.match(warnings(), isOld ? /may be newer/ : /^$/);
    await cluster.failOver();
    await cluster.settle();
    assert.deepEqual(
      keptCopies(cluster).map(({ directory }) => directory),
      isOld ? [older.directory] : [],
    );
  }
});
