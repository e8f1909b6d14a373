import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestampOf } from '../../../../shared/model/time.ts';
import { StoredBackupTarget, UnknownBackups } from '../../../../shared/wire/gen/backups.ts';
import {
  CopyHistory,
  SetAsideData,
  SetAsideDataReason,
  VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import { Bench } from '../../../orchestration/control/testing/bench.ts';
import { putTarget } from '../../../workloads/volumes/backups/stored.ts';
import { afterTaking, unknownBackups } from '../../../workloads/volumes/backups/unknown.ts';
import { copyHistories, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { confirmPlace } from '../../../workloads/volumes/unconfirmed.ts';
import { unknownBackupProblems } from './unknown-backups.ts';
import { unknownCopyProblems } from './unknown-copies.ts';

const second = (count: number) => timestampOf(count * 1000);

/** Its run began at the leader's second `began`, which version 0.6.0 did not store. `at` is the node's time. */
const copy = (directory: string, began: number | undefined, at: number): SetAsideData =>
  SetAsideData.create({
    place: { nodeId: 'b', hostname: 'h2' },
    directory,
    reason: SetAsideDataReason.UNKNOWN_COPY,
    at: second(at),
    position:
      began === undefined
        ? undefined
        : { earliest: second(began), isCopy: true, isOfLostHistory: true },
  });

type Volume = {
  readonly copies?: readonly SetAsideData[];
  /** The leader's seconds. The point of second 5 has the ID `p5`. */
  readonly backups?: readonly number[];
  readonly hasRecord?: boolean;
};

/** A volume belongs to the stack that its name begins with. */
async function clusterWith(volumes: Readonly<Record<string, Volume>>) {
  const bench = new Bench();
  await bench.write((tx) => {
    const target = { name: 'vault', location: '/vault', id: 't' };
    putTarget(tx, { ...StoredBackupTarget.create({ target, passphrase: 'p' }), secretId: 's' });
    for (const [name, { copies = [], backups = [], hasRecord = true }] of Object.entries(volumes)) {
      const [stack = ''] = name.split('_');
      const place = { state: VolumeRecordState.BOUND, home: { nodeId: 'a', hostname: 'h1' } };
      const record = VolumeRecord.create({ name, stack, ...place, setAside: copies });
      if (hasRecord) volumeRecords.create(tx, name, record);
      else copyHistories.create(tx, name, CopyHistory.create({ name, orphans: copies }));
      const found = backups.map((at) => {
        const position = { earliest: second(at), latest: second(at), isOfLostHistory: true };
        return { id: `${name}${at}`, pointId: `p${at}`, stack, dataAt: second(at), position };
      });
      const stored = UnknownBackups.create({ targetId: 't', name, backups: found });
      unknownBackups.create(tx, `unknown-${name}`, stored);
    }
  });
  const { store } = bench.context;
  const problems = () =>
    store.view((view) => [...unknownCopyProblems(view), ...unknownBackupProblems(view)]);
  return {
    problems,
    codes: () => problems().map(({ code }) => code),
    text: () => problems().at(-1)?.reason ?? '',
    confirm: (name: string) => bench.write((tx) => confirmPlace(tx, name)),
    /** What the commit of a restore does, and what the leader does next. */
    async restore(name: string, at: number): Promise<void> {
      await bench.write((tx) => {
        const { value } = volumeRecords.get(tx, name) ?? assert.fail();
        const rewinds = [{ at: second(99), to: second(at), epoch: 1 }];
        volumeRecords.update(tx, name, { ...value, rewinds });
      });
      await bench.write(store.view((view) => afterTaking(view, name)) ?? assert.fail());
    },
  };
}

test('[BAK85] unknown-copy and unknown-backup show every candidate, and their commands change nothing', async () => {
  // The node's clock was set back between the copies.
  const volume = { copies: [copy('old', 6, 50), copy('new', 8, 1)], backups: [3, 5] };
  const { problems } = await clusterWith({ shop_db: volume, shop_files: volume });
  const decision =
    'the cluster has no record of some data of stack shop, as after a return to a snapshot or a cluster backup. ' +
    'The data in use on h1 lacks recent writes if its node went back too. Taking other data sets it aside, with all writes since then. ' +
    'You can take the copy on node h2 from 1970-01-01T00:00:01Z, the newest of these: "skein volume revert shop_db.skein-new"; ' +
    'or backup p5 from 1970-01-01T00:00:05Z, not the newest: "skein backup restore shop --id p5". ' +
    'Not shown: 2 more, which may have other writes if the cluster went back twice. ' +
    'To keep the data in use, run "skein volume confirm shop_db shop_files"';
  const resume = 'To carry on without any unknown backup, run "skein backup resume"';
  assert.deepEqual(
    problems().map(({ code, objectId, reason, command }) => [code, objectId, reason, command]),
    [
      ['unknown-copy', 'shop_db', decision, 'skein volume ls --all'],
      ['unknown-backup', 'backups', `${decision}. ${resume}`, 'skein backup ls shop'],
    ],
  );
});

test('[BAK85] no candidate is called the newest unless history proves it', async () => {
  const cases: readonly Volume[] = [
    // The copy may have been captured after the backup, although its run began earlier.
    { copies: [copy('a', 4, 4)], backups: [5] },
    { copies: [copy('a', undefined, 9)], backups: [5] },
    { copies: [copy('a', undefined, 8), copy('b', undefined, 9)] },
  ];
  for (const volume of cases) {
    const { text } = await clusterWith({ shop_db: volume });
    assert.equal(text().match(/not known to be the newest: "skein /g)?.length, 2, text());
  }
});

test('[BAK85] a backup is shown with the copy of a volume that the cluster does not know', async () => {
  const volume = { copies: [copy('a', 8, 8)], backups: [5], hasRecord: false };
  const { text } = await clusterWith({ shop_db: volume });
  assert.match(text(), /newest of these: deploy its services again first; or backup p5 /);
  assert.doesNotMatch(text(), /volume confirm/);
});

test('[BAK86] keeping the data, or restoring a backup, ends unknown-copy and unknown-backup for that stack only', async () => {
  const volume = { copies: [copy('a', 8, 8)], backups: [5] };
  const cluster = await clusterWith({ blog_db: { backups: [4] }, shop_db: volume });
  assert.match(cluster.text(), /restore blog --id p4.* Next to decide: shop\./);
  await cluster.confirm('blog_db');
  assert.deepEqual(cluster.codes(), ['unknown-copy', 'unknown-backup']);
  await cluster.confirm('shop_db');
  assert.deepEqual(cluster.codes(), []);

  const other = await clusterWith({ shop_db: volume });
  await other.restore('shop_db', 5);
  assert.deepEqual(other.codes(), []);
});

test('[BAK86] once a volume is decided, the restore for the others leaves it out', async () => {
  const { text, confirm } = await clusterWith({
    shop_db: { copies: [copy('a', 8, 8)], backups: [5] },
    shop_files: { backups: [5] },
  });
  assert.match(text(), /\(only shop_db\), the newest of these.*restore shop --id p5/);
  await confirm('shop_db');
  assert.match(text(), /"skein backup restore shop_files --separately --id p5"/);
  assert.doesNotMatch(text(), /shop_db/);
});
