import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClaimDiskResponseVerdict as Verdict } from '../../../shared/wire/gen/disks.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { VolumeRecord, VolumeSettings } from '../../../shared/wire/gen/volume_records.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import { changeBackupState } from '../../workloads/volumes/backup-state.ts';
import { updatePolicy, volumeRecords } from '../../workloads/volumes/stored.ts';
import { DiskClaims } from './disk-claims.ts';
import { Bench, MANAGER } from './testing/bench.ts';

const { CURRENT, UNDECIDED, OLDER, DUPLICATE } = Verdict;
const [A, B] = ['10.0.0.1', '10.0.0.2'];

function termOn({ store }: Bench, nodeId = 'n1') {
  const state = { nowMs: 0, hasSession: true, isOnlyManager: false };
  const claims = new DiskClaims({
    store,
    nodeId: MANAGER,
    isOnlyManager: () => state.isOnlyManager,
    hasSession: () => state.hasSession,
    nowMs: () => state.nowMs,
  });
  const claim = async (address: string, count: number, instance = address): Promise<Verdict> => {
    const request = { mark: { count, writer: 'w' }, instance, isProbe: false };
    return (await claims.claim({ nodeId, address }, request)).verdict;
  };
  return { state, claims, claim };
}

test('[DSK2] an equal copy waits, and stays refused once both hosts are seen to run, also if the disk is full', async () => {
  await using bench = await Bench.open();
  const { state, claims, claim } = termOn(bench);
  await claim(A, 5);
  assert.equal(await claim(B, 5), UNDECIDED);
  assert.equal(claims.copies().length, 0);
  state.nowMs += 6000;
  assert.equal(await claim(A, 5), CURRENT);
  assert.equal(await claim(B, 5), DUPLICATE);
  assert.match(claims.copies()[0]?.reason ?? '', /10\.0\.0\.2 has a copy .* runs at 10\.0\.0\.1/);
  state.hasSession = false;
  assert.equal(await claim(B, 5), DUPLICATE);
  state.nowMs += 21_000;
  assert.equal(claims.copies().length, 0);
});

test('[DSK2] a reboot, a new address and a lost mark need no command', async () => {
  await using bench = await Bench.open();
  const { state, claims, claim } = termOn(bench);
  await claim(A, 5);
  assert.equal(await claim(A, 5, 'rebooted'), CURRENT);
  assert.equal(await claim(B, 5, 'rebooted'), CURRENT);
  assert.equal(await claim(A, 5, 'moved'), UNDECIDED);
  state.nowMs += 10_000;
  assert.equal(await claim(A, 5, 'moved'), CURRENT);
  assert.equal(await claim(A, 0, 'without a mark'), CURRENT);
  assert.deepEqual(claims.copies(), []);
});

test("[DSK4] an older disk at its node's address is a second host only if the first is seen to run", async () => {
  await using bench = await Bench.open();
  const { state, claims, claim } = termOn(bench);
  await claim(A, 5);
  await claim(A, 6);
  // The session of the disk that it has replaced is still open.
  for (const nowMs of [1000, 2000]) {
    state.nowMs = nowMs;
    assert.equal(await claim(A, 5, 'snapshot'), OLDER);
  }
  assert.equal(claims.copies()[0]?.isDuplicate, false);
  assert.match(claims.copies()[0]?.reason ?? '', /has an older copy .* accept the copy/);
  // Two hosts behind one NAT.
  state.nowMs = 7000;
  await claim(A, 6);
  assert.equal(await claim(A, 5, 'snapshot'), DUPLICATE);
  assert.equal(claims.copies()[0]?.isDuplicate, true);
  assert.match(claims.copies()[0]?.reason ?? '', /turn it off/);
});

test('[DSK2] a version without marks gets a session, except beside a running original', async () => {
  await using bench = await Bench.open();
  const { state, claims, claim } = termOn(bench);
  const register = (): void => claims.checkSession({ nodeId: 'n1', address: B });
  register();
  await claim(A, 5);
  assert.throws(register, /has a copy of the disk/);
  state.hasSession = false;
  register();
});

test('[DSK5] the next leader knows of a refusal and of an acceptance', async () => {
  await using bench = await Bench.open();
  const first = termOn(bench);
  const copy = { nodeId: 'n1', address: B };
  await first.claim(A, 5);
  await first.claim(A, 6);
  await assert.rejects(first.claims.accept(copy), /no refused copy/);
  assert.equal(await first.claim(B, 5), OLDER);
  await assert.rejects(first.claims.accept(copy), /running at 10\.0\.0\.1/);
  const second = termOn(bench);
  assert.equal(await second.claim(B, 5), OLDER);
  await second.claims.accept(copy);
  const third = termOn(bench);
  assert.equal(await third.claim(A, 17), OLDER);
  assert.equal(await third.claim(B, 5), CURRENT);
});

const volumeOn = (home: string, standby: string, directory = 'd'): VolumeRecord =>
  VolumeRecord.create({
    name: 'data',
    home: { nodeId: home },
    standbys: [{ place: { nodeId: standby }, directory }],
  });

for (const [what, change] of Object.entries<(tx: Transaction) => unknown>({
  copy: (tx) => volumeRecords.update(tx, 'v', volumeOn('n1', 'n2', 'next')),
  backup: (tx) =>
    changeBackupState(tx, { id: 'v', value: volumeOn('n1', 'n2') }, () => ({ lastId: 'b' })),
})) {
  test(`[DSK8] the next leader refuses a disk from before the last ${what}`, async () => {
    await using bench = await Bench.open(['n1', 'n2']);
    await bench.store.update((tx) => volumeRecords.create(tx, 'v', volumeOn('n1', 'n2')));
    const { claim } = termOn(bench);
    await claim(A, 5);
    await claim(A, 6);
    assert.equal(await termOn(bench).claim(A, 5), CURRENT, 'an idle node causes no write');
    await bench.store.update(change);
    await claim(A, 7);
    assert.equal(await termOn(bench).claim(A, 6), OLDER);
  });
}

const setCopies = (tx: Transaction, count: number): void =>
  updatePolicy(tx, 'data', { settings: VolumeSettings.create({ copies: { count } }) }, () => 'p');

for (const [what, change] of Object.entries<(tx: Transaction) => unknown>({
  'the volume has failed over': (tx) => volumeRecords.update(tx, 'v', volumeOn('n2', 'n1')),
  'copies are turned off': (tx) => setCopies(tx, 0),
  'its node is removed': (tx) => tx.nodes.remove('n2'),
  'it is incomplete': (tx) => volumeRecords.update(tx, 'v', volumeOn('n1', 'n2', '')),
})) {
  test(`[DSK5] a standby copy prevents an acceptance, unless ${what}`, async () => {
    await using bench = await Bench.open(['n1', 'n2']);
    await bench.store.update((tx) => {
      volumeRecords.create(tx, 'v', volumeOn('n1', 'n2'));
      setCopies(tx, 1);
    });
    const { state, claims, claim } = termOn(bench);
    const copy = { nodeId: 'n1', address: B };
    const advice = /standby copies of data, .*volume failover NAME.*--copies 0 NAME/;
    await claim(A, 6);
    await claim(B, 5);
    state.nowMs += 10_000;
    await assert.rejects(claims.accept(copy), advice);
    assert.equal(await claim(B, 5), OLDER);
    assert.match(claims.copies()[0]?.reason ?? '', advice);
    await bench.store.update(change);
    await claims.accept(copy);
    assert.equal(await claim(B, 5), CURRENT);
  });
}

test('[DSK7] a manager that forces a new cluster keeps its disk when others join', async () => {
  await using bench = await Bench.open([MANAGER]);
  const { state, claim } = termOn(bench, MANAGER);
  await claim(A, 9);
  state.isOnlyManager = true;
  assert.equal(await claim(B, 5), CURRENT);
  assert.equal(await termOn(bench, MANAGER).claim(B, 5), CURRENT);
});

test('[DSK7] a probe finds the original if that has become a follower, and no other manager counts', async () => {
  await using bench = await Bench.open();
  const { claims } = termOn(bench);
  const request = { mark: undefined, instance: '', isProbe: true };
  const through = async (manager?: string): Promise<Verdict> =>
    (await claims.claim({ nodeId: 'n1', address: B }, request, manager)).verdict;
  assert.deepEqual(
    [await through('n1'), await through('n2'), await through()],
    [DUPLICATE, CURRENT, CURRENT],
  );
});

test('[DSK5] the advice begins with a standby that is down, because a failover needs it', async () => {
  await using bench = await Bench.open(['n1', 'n2']);
  await bench.store.update((tx) => {
    volumeRecords.create(tx, 'v', volumeOn('n1', 'n2'));
    setCopies(tx, 1);
    const node = tx.nodes.get('n2') ?? assert.fail();
    tx.nodes.update({ ...node, status: { ...node.status, state: NodeStatusState.DOWN } });
  });
  const { state, claims, claim } = termOn(bench);
  await claim(A, 6);
  await claim(B, 5);
  state.nowMs += 10_000;
  await assert.rejects(
    claims.accept({ nodeId: 'n1', address: B }),
    /copies are on n2: first start that host, and accept its disk .* Then run "skein volume failover/,
  );
});
