/** Begins restores exactly once, although a leader that is lost before it answers may have stored them (BAK61). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { resuming } from '../../../shared/client/deploy/apply/resume.ts';
import { hasClientCode } from '../../../shared/client/errors.ts';
import { dataTimeOf } from '../../../shared/model/backups/restore-points.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type { VolumeBackup } from '../../../shared/wire/gen/backups.ts';
import { VolumeOperationKind } from '../../../shared/wire/gen/volume_records.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { CommandError } from '../command-error.ts';
import type { PlannedRestore } from './plan.ts';

export type Started = { readonly recordId: string; readonly operationId: string };

const uncertain = (cause: string): CommandError =>
  new CommandError(
    `cannot tell whether the restore has begun: ${cause}. If "skein volume ls" shows it, it continues in the cluster. ` +
      'Otherwise run this command again',
  );

const lastOperationId = ({ record }: NamedVolume): string =>
  record?.operation?.id ?? record?.outcome?.operationId ?? '';

/** Whether the volume's last operation restores this backup, has done so, or is a restore that has failed. */
function isRestoreOf({ record }: NamedVolume, backup: VolumeBackup): boolean {
  if (record?.operation !== undefined) return record.operation.snapshot?.id === backup.id;
  if (record?.outcome?.kind !== VolumeOperationKind.RESTORE) return false;
  return (
    record.outcome.error !== '' ||
    millisOf(record.rewinds.at(-1)?.to) === millisOf(dataTimeOf(backup))
  );
}

/** Undefined if nothing has begun. @param changed the volumes with an operation that began after the request */
function findStarted(
  planned: readonly PlannedRestore[],
  changed: readonly NamedVolume[],
): readonly Started[] | undefined {
  const found = planned.map(({ backup, volume, name }) => ({
    backup,
    volume: changed.find((each) => (volume ? each.id === volume.id : each.name === name)),
  }));
  if (found.every(({ volume }) => volume === undefined)) return undefined;
  return found.map(({ backup, volume }) => {
    if (volume === undefined || !isRestoreOf(volume, backup))
      throw uncertain('the leader has changed, and another operation has begun on its volumes');
    return { recordId: volume.id, operationId: lastOperationId(volume) };
  });
}

export async function beginRestores(
  cluster: Cluster,
  planned: readonly PlannedRestore[],
  nodeId: string,
  onNote: (text: string) => void,
): Promise<readonly Started[]> {
  const restores = planned.map(({ backup, volume, name }) => ({
    backup,
    nodeId,
    ...(volume === undefined ? { newName: name } : { recordId: volume.id }),
  }));
  let earlierIds: ReadonlySet<string> | undefined;
  const begin = async (): Promise<readonly Started[]> => {
    const { volumes } = await cluster.volumes.ListNamedVolumes({});
    const known = (earlierIds ??= new Set(volumes.map(lastOperationId)));
    const changed = volumes.filter((volume) => !known.has(lastOperationId(volume)));
    return findStarted(planned, changed) ?? (await cluster.backups.Restore({ restores })).started;
  };
  return resuming(cluster, begin, { onNote }).catch((error: unknown) => {
    throw hasClientCode(error, 'unavailable') ? uncertain('no leader responds') : error;
  });
}
