/** One term of a simulated leader: the real `LeaseBoard` and rules, on a model of the replicated record. */
import assert from 'node:assert/strict';
import {
  whileHomeIsLost,
  whileHomeIsUp,
} from '../../../src/main/workloads/volumes/leases/core/next-lease.ts';
import { LeaseBoard } from '../../../src/main/workloads/volumes/leases/lease-board.ts';
import type { AcceptOffer } from '../../../src/shared/host/peers/lease-renewal.ts';
import { durationOf } from '../../../src/shared/model/time.ts';
import type { VolumeLease } from '../../../src/shared/wire/gen/volume_records.ts';
import type { World } from '../world.ts';
import { clockOf } from './host.ts';

export type Volume = {
  readonly homeId: string;
  readonly epoch: number;
  readonly isHomeLost: boolean;
  readonly lease: VolumeLease | undefined;
  /** Former homes whose writers have not been reported as stopped. */
  readonly formerIds: readonly string[];
};

/** What users and the other controllers decide. */
export type Settings = {
  isOn: boolean;
  afterMs: number;
  standbyIds: readonly string[];
  canFailOver: boolean;
  /** The standbys that grant leases, but could not start the task or have a damaged copy. */
  unableIds: readonly string[];
};

const recordId = 'record';

export class Leader {
  readonly board: LeaseBoard;
  /** As this manager has applied it. It stops changing when the majority is lost. */
  volume: Volume;
  hasMajority = true;
  /** A leader of version 0.8 renews only a daemon's lease. */
  isOld = false;
  readonly #newId: () => string;

  constructor(world: World, volume: Volume) {
    const { nowMs } = clockOf(world);
    this.volume = volume;
    this.#newId = world.env(nowMs).newId;
    this.board = new LeaseBoard({
      nowMs,
      confirmTerm: async () => {
        if (!this.hasMajority) throw new Error('no majority');
        if (world.chance(5)) await world.pause(world.upTo(2000));
      },
      volumesFor: (nodeId) => [
        {
          ...this.volume,
          recordId,
          name: 'data',
          isUndecided: false,
          isSuperseded: this.volume.formerIds.includes(nodeId),
        },
      ],
    });
    this.board.start();
  }

  /** A leader that has lost its majority does not know that yet, and keeps trying. */
  renew(
    isHomeReady: boolean,
    askForOffer: (homeId: string) => Promise<AcceptOffer | undefined>,
  ): void {
    const { lease } = this.volume;
    if (lease === undefined || this.isOld) return;
    const ask = () => [askForOffer(lease.homeId)];
    this.board
      .renewWithoutDaemon(recordId, lease, isHomeReady, ask)
      .catch((error: unknown) => assert.match(String(error), /no majority/));
  }

  /** The next version of the record. */
  reconcile(
    volume: Volume,
    { isOn, afterMs, standbyIds, canFailOver, unableIds }: Settings,
  ): Volume {
    const { homeId, epoch, lease, formerIds } = volume;
    const { ledger } = this.board;
    if (!isOn || ledger === undefined) return { ...volume, lease: undefined };
    const facts = { recordId, lease, ledger, newId: this.#newId };
    if (!volume.isHomeLost) {
      const standbys = standbyIds
        .filter((id) => id !== homeId && !formerIds.includes(id))
        .map((nodeId) => ({ nodeId, address: '' }));
      const terms = { homeId, epoch, after: durationOf(afterMs), standbys };
      const next = { ...whileHomeIsUp(facts, terms), writerRuns: false };
      return { ...volume, lease: standbys.length === 0 ? undefined : next };
    }
    const able = (lease?.standbys ?? []).filter(({ nodeId }) => !unableIds.includes(nodeId));
    const writerRuns =
      !this.isOld && lease !== undefined && ledger.hasRunningWriter(recordId, lease);
    const terms = whileHomeIsLost(facts, canFailOver && able.length > 0 && !writerRuns);
    const next = terms && { ...terms, writerRuns };
    const heir = next && able.find(({ nodeId }) => ledger.mayPromote(recordId, next, nodeId));
    if (heir === undefined) return { ...volume, lease: next };
    return {
      homeId: heir.nodeId,
      epoch: epoch + 1,
      isHomeLost: false,
      lease: undefined,
      formerIds: [...formerIds, homeId],
    };
  }
}
