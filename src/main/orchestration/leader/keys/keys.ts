/**
 * The keys that encrypt Docker Engines' gossip and overlay traffic. Each subsystem has three,
 * ordered by Lamport time; one is replaced every twelve hours, or on request.
 */
import { randomBytes } from 'node:crypto';
import { ROTATE_NETWORK_KEYS, withLabel } from '../../../../shared/model/cluster-labels.ts';
import type { Cluster } from '../../../../shared/wire/gen/objects.ts';
import { EncryptionKeyAlgorithm, type EncryptionKey } from '../../../../shared/wire/gen/types.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type {
  Controller,
  Leading,
  Reconciliation,
  Enqueue,
} from '../../../cluster/store/controller.ts';

export const NETWORK_KEYS = {
  subsystems: ['networking:gossip', 'networking:ipsec'],
  /** With any other number, Docker Engine silently starts no network agent. */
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

/** The initial keys. The Lamport clock starts at a random 16-bit value. */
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

/** Replaces each subsystem's oldest key. Lamport times are never reused. */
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

/** Rotates the keys. Their age is not stored, so each new leader restarts the period. */
export class Keys implements Controller {
  readonly name = 'keys';
  readonly ignoresTasks = true;
  readonly #leading: Leading;
  /** The Lamport clock of the newest committed keys. */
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
      // Engines follow one rotation at a time, so wait until the previous one has committed.
      if (cluster?.encryptionKeyLamportClock !== this.#clock) return;
      const spec = withLabel(cluster.spec, ROTATE_NETWORK_KEYS, undefined);
      tx.clusters.update({ ...cluster, spec, ...rotatedKeys(cluster) });
    };
    return undefined; // the commit enqueues this again
  }
}
