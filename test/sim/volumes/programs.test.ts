/** What the leader makes of the versions of programs that nodes report. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { beginRestore } from '../../../src/main/workloads/volumes/moves/begin.ts';
import { type ProgramName, versionProblem } from '../../../src/shared/model/nodes/programs.ts';
import { VolumeSnapshot } from '../../../src/shared/wire/gen/volume_records.ts';
import { MovingCluster } from './moving-cluster.ts';

/** A cluster, and the ID of a node with 1,000 bytes free that reports this version, or none. */
async function withTarget(name: ProgramName, version: string | undefined) {
  const cluster = await MovingCluster.withDb();
  const target = cluster.others()[0] ?? assert.fail();
  const programs = version ? [{ name, version, problem: versionProblem(name, version) }] : [];
  const works = programs.every(({ problem }) => problem === '');
  target.abilities = {
    ...target.abilities,
    hasRsync: works,
    hasRestic: works,
    programs,
    freeBytes: 1000,
  };
  target.revive();
  await cluster.pass(5);
  return { cluster, nodeId: target.engine.id };
}

for (const [version, expected] of [
  ['0.15.0', /^$/],
  ['0.14.0', /has 1000B free, and needs/],
  [undefined, /has 1000B free, and needs/],
  ['0.12.1', /restic 0\.12\.1 is too old, and Skein needs 0\.14\.0 or newer; install a/],
] as const) {
  test(`[PRG6] a restore of a sparse volume checks the version and the room of a node with restic ${version ?? 'of unknown version'}`, async () => {
    const { cluster, nodeId } = await withTarget('restic', version);
    const snapshot = VolumeSnapshot.create({ id: 'restored', bytes: 9000, holeBytes: 8900 });
    const restore = { recordId: cluster.record().id, snapshot, dataAt: undefined, nodeId };
    cluster.accept('data', (data) => data === 'restored');
    await cluster.write((tx) => void beginRestore(tx, cluster.env, restore));
    await cluster.settle();
    assert.match(cluster.record().outcome?.error ?? 'no outcome', expected);
  });
}

test('[PRG2] a move to a node whose rsync is too old is refused with the fix', async () => {
  const { cluster, nodeId } = await withTarget('rsync', '3.1.3');
  await cluster.move(nodeId);
  await cluster.settle();
  assert.match(
    cluster.record().outcome?.error ?? '',
    /rsync 3\.1\.3 is too old, and Skein needs 3\.2\.3 or newer; upgrade/,
  );
});
