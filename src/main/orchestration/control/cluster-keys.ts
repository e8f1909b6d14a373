/** Applies a cluster update to the join tokens, the unlock key and the revoked certificates. */
import { millisOf } from '../../../shared/model/time.ts';
import type { KeyRotation } from '../../../shared/wire/gen/control.ts';
import type { Cluster } from '../../../shared/wire/gen/objects.ts';
import {
  type BlacklistedCertificate,
  EncryptionKey,
  type JoinTokens,
} from '../../../shared/wire/gen/types.ts';
import type { KeyMaker } from './context.ts';

/** The subsystem that unlock keys are kept for. */
const MANAGER_SUBSYSTEM = 'swarm-manager';

/** A revoked certificate is forgotten this long after it expires. */
const REVOKED_AFTER_EXPIRY_MS = 7 * 24 * 3_600_000;

/** The tokens after the requested rotations. */
export function joinTokens(
  keys: KeyMaker,
  { rootCa, fips }: Cluster,
  rotation: KeyRotation,
): JoinTokens {
  const rootPem = Buffer.from(rootCa.caCert).toString('utf8');
  const { worker, manager } = rootCa.joinTokens;
  return {
    worker: rotation.workerJoinToken ? keys.newJoinToken(rootPem, fips) : worker,
    manager: rotation.managerJoinToken ? keys.newJoinToken(rootPem, fips) : manager,
  };
}

/** The unlock keys after an update. Managers have one only while autolock is on. */
export function unlockKeys(
  keys: Pick<KeyMaker, 'newUnlockKey'>,
  { unlockKeys: stored }: Cluster,
  requested: { readonly isLocked: boolean; readonly rotate: boolean },
): readonly EncryptionKey[] {
  const others = stored.filter((key) => key.subsystem !== MANAGER_SUBSYSTEM);
  if (!requested.isLocked) return others;
  if (others.length < stored.length && !requested.rotate) return stored;
  const key = keys.newUnlockKey();
  return [...others, EncryptionKey.create({ subsystem: MANAGER_SUBSYSTEM, key })];
}

/** The revoked certificates that are still worth keeping, including those without an expiry. */
export function stillRevoked(
  { blacklistedCertificates }: Cluster,
  nowMs: number,
): Readonly<Record<string, BlacklistedCertificate>> {
  const isRevoked = ({ expiry }: BlacklistedCertificate): boolean =>
    expiry === undefined || millisOf(expiry) + REVOKED_AFTER_EXPIRY_MS > nowMs;
  return Object.fromEntries(
    Object.entries(blacklistedCertificates).filter(([, entry]) => isRevoked(entry)),
  );
}
