/** The leader's renewals through a traffic process. `test/sim/failover/` has the whole protocol under faults. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SyncLeasesRequest } from '../../../../shared/wire/gen/volume_leases.ts';
import { VolumeLease } from '../../../../shared/wire/gen/volume_records.ts';
import { LeaseBoard } from './lease-board.ts';

const LEASE = VolumeLease.create({ id: 'l1', homeId: 'a', after: { seconds: 60 } });
const INTERVAL_MS = 6000;

function open() {
  const world = { nowMs: 0, stored: LEASE, onConfirm: (): void => undefined };
  const steps: string[] = [];
  const volume = { name: 'data', isHomeLost: false, isUndecided: false, isSuperseded: false };
  const board = new LeaseBoard({
    nowMs: () => world.nowMs,
    confirmTerm: async () => {
      steps.push('confirm');
      world.onConfirm();
    },
    volumesFor: () => [
      { ...volume, recordId: 'other', lease: undefined },
      { ...volume, recordId: 'r', lease: world.stored },
    ],
  });
  board.start();
  /** @param writers whether each applies its renewal; undefined for one without an offer */
  async function renew(isHomeReady = false, writers: (boolean | undefined)[] = [true]) {
    steps.length = 0;
    await board.renewWithoutDaemon('r', LEASE, isHomeReady, () =>
      writers.map(async (applies) => {
        if (applies === undefined) return undefined;
        steps.push('offer');
        return async () => steps.push('accept') > 0 && applies;
      }),
    );
    return steps.join(' ');
  }
  return { world, board, ledger: board.ledger!, renew };
}

test('[LEASE18] the traffic process is asked once per interval, and on a ready home only after two missed renewals', async () => {
  const { world, board, renew } = open();
  world.nowMs = 100_000;
  await board.sync('a', SyncLeasesRequest.create());
  const askedAt = async (isHomeReady: boolean): Promise<number[]> => {
    const intervals: number[] = [];
    for (let step = 1; step <= 6; step++) {
      world.nowMs += INTERVAL_MS / 2;
      if ((await renew(isHomeReady)) !== '') intervals.push(step / 2);
    }
    return intervals;
  };
  assert.deepEqual(await askedAt(true), [2, 3]);
  await board.sync('a', SyncLeasesRequest.create());
  assert.deepEqual(await askedAt(false), [1, 2, 3]);
});

test('[LEASE18] no offer is accepted if the term or the lease has ended meanwhile, or a takeover has begun', async () => {
  assert.equal(await open().renew(), 'offer confirm accept');
  const changes: ((lab: ReturnType<typeof open>) => unknown)[] = [
    ({ board }) => board.stop(),
    ({ board }) => board.start(),
    ({ world }) => (world.stored = { ...LEASE, id: 'l2' }),
    ({ world }) => (world.stored = { ...LEASE, takeoverId: 't' }),
  ];
  for (const change of changes) {
    const lab = open();
    lab.world.onConfirm = () => void change(lab);
    assert.equal(await lab.renew(), 'offer confirm', String(change));
  }
});

test('[LEASE4] [LEASE18] every accepted offer delays a failover, but only an applied one shows a running writer', async () => {
  for (const [writers, quietMs, unrenewedMs, runs] of [
    [[undefined], 1000, 1000, false],
    [[false], 0, 1000, false],
    [[undefined, false, true], 0, 0, true],
  ] as const) {
    const { world, ledger, renew } = open();
    world.nowMs = 1000;
    await renew(false, [...writers]);
    assert.deepEqual(
      [ledger.quietMs('r'), ledger.unrenewedMs('r'), ledger.hasRunningWriter('r', LEASE)],
      [quietMs, unrenewedMs, runs],
    );
  }
});

test("[LEASE20] a writer counts as running for five intervals after its renewal or a new leader's start, or until its daemon returns", async () => {
  const { world, board, ledger, renew } = open();
  const stored = { ...LEASE, writerRuns: true };
  for (let round = 0; round < 2; round++) {
    world.nowMs += 5 * INTERVAL_MS - 1;
    assert.equal(ledger.hasRunningWriter('r', stored), true);
    world.nowMs += 1;
    assert.equal(ledger.hasRunningWriter('r', stored), false);
    await renew();
  }
  await board.sync('a', SyncLeasesRequest.create());
  assert.equal(ledger.hasRunningWriter('r', stored), false);
});
