/**
 * The keys with which engines seal their gossip and overlay traffic: three for each of two uses, told
 * apart by their Lamport times; one of each is replaced every twelve hours, or on request.
 */
import { randomBytes } from 'node:crypto';
import { ROTATE_NETWORK_KEYS, withLabel } from '../../../shared/model/cluster-labels.ts';
import type { Cluster } from '../../../shared/wire/gen/objects.ts';
import { EncryptionKeyAlgorithm, type EncryptionKey } from '../../../shared/wire/gen/types.ts';
import type { Change } from '../../store/transaction.ts';
import type { Controller, Leading, Reconciliation, Enqueue } from '../../store/controller.ts';

export const NETWORK_KEYS = {
  subsystems: ['networking:gossip', 'networking:ipsec'],
  /** Engines silently do without a network agent when there are more or fewer. */
  perSubsystem: 3,
  bytes: 16,
  rotationMs: 12 * 3600 * 1000,
} as const;

type KeySet = Pick<Cluster, 'networkBootstrapKeys' | 'encryptionKeyLamportClock'>;

const newKey = (subsystem: string, lamportTime: number): EncryptionKey => ({
  subsystem,
  algorithm: EncryptionKeyAlgorithm.AES_128_GCM,
  key: randomBytes(NETWORK_KEYS.bytes),
  lamportTime,
});

/** A first set of keys; the clock begins anywhere in 16 bits. */
export function newNetworkKeys(randBelow: (limit: number) => number): KeySet {
  let clock = randBelow(0xffff);
  const networkBootstrapKeys = NETWORK_KEYS.subsystems.flatMap((subsystem) =>
    Array.from({ length: NETWORK_KEYS.perSubsystem }, () => {
      clock += 1;
      return newKey(subsystem, clock);
    }),
  );
  return { networkBootstrapKeys, encryptionKeyLamportClock: clock };
}

/** Of each subsystem the oldest key goes and a new one comes; no Lamport time is used twice. */
export function rotatedKeys(keys: KeySet): KeySet {
  let clock = keys.encryptionKeyLamportClock;
  const networkBootstrapKeys = NETWORK_KEYS.subsystems.flatMap((subsystem) => {
    const own = keys.networkBootstrapKeys
      .filter((key) => key.subsystem === subsystem)
      .toSorted((a, b) => a.lamportTime - b.lamportTime);
    clock += 1;
    return [...own.slice(1 - NETWORK_KEYS.perSubsystem), newKey(subsystem, clock)];
  });
  return { networkBootstrapKeys, encryptionKeyLamportClock: clock };
}

/** Replaces keys once they have served their time under this leader: nobody has stored since when they do. */
export class Keys implements Controller {
  readonly name = 'keys';
  readonly #leading: Leading;
  /** Of the newest keys that are committed. */
  #clock = -1;
  #sinceMs = 0;
  #isAsked = false;

  constructor(leading: Leading) {
    this.#leading = leading;
  }

  onChanges(changes: readonly Change[], enqueue: Enqueue): void {
    for (const change of changes) {
      if (change.kind !== 'cluster' || change.action === 'remove') continue;
      const { id, spec, encryptionKeyLamportClock: clock } = change.object;
      if (clock !== this.#clock) this.#sinceMs = this.#leading.env.nowMs();
      this.#clock = clock;
      this.#isAsked = ROTATE_NETWORK_KEYS in spec.annotations.labels;
      enqueue(id);
    }
  }

  *reconcile(clusterId: string): Reconciliation {
    const dueMs = this.#sinceMs + NETWORK_KEYS.rotationMs;
    if (!this.#isAsked && this.#leading.env.nowMs() < dueMs) return dueMs;
    yield (tx) => {
      const cluster = tx.clusters.get(clusterId);
      // Engines follow one step at a time: none is made on top of one that is not heard of yet.
      if (cluster?.encryptionKeyLamportClock !== this.#clock) return;
      const spec = withLabel(cluster.spec, ROTATE_NETWORK_KEYS, undefined);
      tx.clusters.update({ ...cluster, spec, ...rotatedKeys(cluster) });
    };
    return undefined; // the new ones are heard of
  }
}
