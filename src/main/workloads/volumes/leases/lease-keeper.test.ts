import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as settled } from 'node:timers/promises';
import {
  NodeLease,
  NodeLeases,
  type SyncLeasesRequest,
  SyncLeasesResponse,
} from '../../../../shared/wire/gen/volume_leases.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { silentLog } from '../../../log.ts';
import type { Fence } from './core/lease-table.ts';
import { LeaseKeeper } from './lease-keeper.ts';

const lease = {
  id: 'l',
  homeId: 'a',
  epoch: 1,
  after: { seconds: 30 },
  standbys: [{ nodeId: 'b' }],
};
const entry = NodeLease.create({ recordId: 'r', name: 'data', lease });
const takenOver = NodeLease.create({ ...entry, lease: { ...lease, takeoverId: 't' } });
const granted = { held: [entry], grantedIds: ['r'] };

class Node {
  disk = NodeLeases.create();
  isDiskFull = false;
  fences: readonly Fence[] = [];
  reported: SyncLeasesRequest | undefined;
  nextSyncMs: number | undefined;
  keeper = this.restart();
  #response: Init<SyncLeasesResponse> | undefined;

  restart(): LeaseKeeper {
    return (this.keeper = new LeaseKeeper({
      stored: this.disk,
      save: async (leases) => {
        if (this.isDiskFull) throw new Error('disk full');
        this.disk = leases;
      },
      fence: async (fences) => {
        this.fences = fences;
        return new Map();
      },
      askLeader: async (request) => {
        this.reported = request;
        if (this.#response === undefined) throw new Error('no leader');
        return SyncLeasesResponse.create(this.#response);
      },
      askStandby: async () => false,
      hasDiskFailed: () => false,
      turns: {
        nowMs: () => 1000,
        after: (ms) => {
          this.nextSyncMs = ms;
          return () => undefined;
        },
      },
      log: silentLog,
    }));
  }

  /** Two rounds, so that the second reports the first. */
  async sync(response?: Init<SyncLeasesResponse>): Promise<void> {
    this.#response = response;
    for (let round = 0; round < 2; round += 1) {
      this.keeper.wake();
      await settled();
    }
  }
}

test('[LEASE1] a home confirms only a lease that it has saved and set, and renews it despite a full disk', async () => {
  const node = new Node();
  node.isDiskFull = true;
  await node.sync(granted);
  assert.deepEqual(
    [node.fences, node.reported?.held[0]?.enforcedId],
    [[{ name: 'data', untilMs: 26_000, leaseMs: 25_000 }], ''],
  );
  assert.equal(node.nextSyncMs, 3000);
  node.isDiskFull = false;
  await node.sync(granted);
  assert.equal(node.reported?.held[0]?.enforcedId, 'l');
  node.restart();
  await node.sync();
  assert.deepEqual(
    [node.fences, node.reported?.held[0]?.enforcedId],
    [[{ name: 'data', untilMs: undefined, leaseMs: 25_000 }], ''],
  );
});

test('[LEASE3] a standby grants to the home alone, and remembers a takeover before it reports it', async () => {
  const node = new Node();
  const grants = (caller = 'a', epoch = 1): boolean =>
    node.keeper.grant(caller, { recordId: 'r', epoch });
  assert.equal(grants(), false);
  await node.sync({ watched: [entry] });
  node.restart();
  assert.deepEqual([grants(), grants('c'), grants('a', 2)], [true, false, false]);
  node.isDiskFull = true;
  await node.sync({ watched: [takenOver] });
  assert.deepEqual([grants(), node.reported?.watched[0]?.takeoverId], [false, '']);
  node.isDiskFull = false;
  await node.sync({ watched: [takenOver] });
  node.restart();
  assert.deepEqual([grants(), node.reported?.watched[0]?.takeoverId], [false, 't']);
});

test('[LEASE10] a lifted fence stays lifted until a leader responds', async () => {
  const node = new Node();
  await node.sync(granted);
  await assert.rejects(node.keeper.lift('other'), /has no fence on this node/);
  await node.keeper.lift('data');
  assert.deepEqual([node.fences, node.restart().fences], [[], []]);
  await node.sync({ held: [takenOver] });
  await assert.rejects(node.keeper.lift('data'), /has begun to fail it over/);
  assert.deepEqual(node.fences, [{ name: 'data', untilMs: 0, leaseMs: 25_000 }]);
});
