/** How backup targets are stored: each in an internal secret, with its passphrase and credentials. */
import { createHmac } from 'node:crypto';
import { CLUSTER_REPOSITORY, volumeRepository } from '../../../../shared/model/backups/backups.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import {
  type BackupRepository,
  RestoreOrder,
  StoredBackupTarget,
} from '../../../../shared/wire/gen/backups.ts';
import type { VolumeSnapshot } from '../../../../shared/wire/gen/volume_records.ts';
import { type Entry, SecretKind } from '../../../cluster/store/secret-kind.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';

const NAME_PREFIX = 'com.skein.backup-target/';
const targets = new SecretKind(NAME_PREFIX, StoredBackupTarget);

export type Target = StoredBackupTarget & { readonly secretId: string };

const targetOf = ({ id, ...stored }: Entry<StoredBackupTarget>): Target => ({
  ...stored,
  secretId: id,
});

export function targetNamed(view: View, name: string): Target | undefined {
  const entry = targets.entry(view, name);
  return entry && targetOf(entry);
}

export const allTargets = (view: View): Target[] => targets.entries(view).map(targetOf);

export function existingTarget(view: View, name: string): Target {
  const target = targetNamed(view, name);
  if (target !== undefined) return target;
  throw new RpcError(
    Code.NOT_FOUND,
    `backup target ${name.slice(0, 64)} not found; add it with "skein backup target create"`,
  );
}

export const putTarget = (tx: Transaction, stored: Target): void =>
  targets.write(tx, stored.secretId, stored, stored.target.name);

export const clusterAccess = ({
  target,
  passphrase,
  credentials,
}: StoredBackupTarget): BackupRepository => ({
  location: target.location,
  targetId: target.id,
  path: CLUSTER_REPOSITORY,
  password: passphrase,
  credentials,
});

/** With a password of its own, so that a node can read only the backups of the volumes that it has had. */
export const volumeAccess = (
  stored: StoredBackupTarget,
  { name, recordId }: { readonly name: string; readonly recordId: string },
): BackupRepository => ({
  ...clusterAccess(stored),
  path: volumeRepository(name, recordId),
  password: createHmac('sha256', stored.passphrase).update(recordId).digest('hex'),
});

/** What a node needs to restore a snapshot. It contains secrets, so it is computed for each job and never stored. */
export const restoreOrder = (view: View, snapshot: VolumeSnapshot): Uint8Array =>
  RestoreOrder.encode({
    repository: volumeAccess(existingTarget(view, snapshot.target), snapshot),
    snapshotId: snapshot.id,
    bytes: snapshot.bytes,
  });
