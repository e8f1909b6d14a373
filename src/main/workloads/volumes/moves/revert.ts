/** Returns to data that was set aside, when a user asks for it (VMOV13). */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import type { Env } from '../../../../shared/kit/env.ts';
import { operationTitle } from '../../../../shared/model/data/volume-moves.ts';
import { shareTask, tiedGroups } from '../../../../shared/model/data/volume-siblings.ts';
import { directoryVolumeName } from '../../../../shared/model/data/volumes.ts';
import { isAlive } from '../../../../shared/model/states.ts';
import { failedPrecondition, found } from '../../../../shared/rpc/refusals.ts';
import {
  type SetAsideData,
  SetAsideDataReason,
  VolumeOperationKind,
} from '../../../../shared/wire/gen/volume_records.ts';
import type {
  RevertVolumeRequest,
  RevertVolumeResponse,
} from '../../../../shared/wire/gen/volumes.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import { refuseDuringDeploy } from '../restore-hold.ts';
import { volumeRecords } from '../stored.ts';
import { isStuck, startInParts, targetOf, volumeOf } from './begin.ts';
import { byId, groupOf, type Volume } from './groups.ts';
import { directoryOf } from './transitions.ts';

const isReplaced = ({ reason }: SetAsideData): boolean =>
  reason === SetAsideDataReason.RESTORE || reason === SetAsideDataReason.REVERT;

const isCopy = ({ reason }: SetAsideData): boolean =>
  reason === SetAsideDataReason.LAST_COPY || reason === SetAsideDataReason.UNKNOWN_COPY;

/**
 * The directories of one operation begin with its id. Only a restore or revert leaves them on several nodes.
 * Those of one standby copy differ if a volume has joined the others later.
 */
function isOfSameTime(a: SetAsideData, b: SetAsideData): boolean {
  if (a.reason !== b.reason) return false;
  if (isReplaced(a)) return directoryOf(a.directory) === directoryOf(b.directory);
  if (a.place?.nodeId !== b.place?.nodeId) return false;
  return isCopy(a) ? deepEqual(a.at, b.at) : a.directory === b.directory;
}

export function revert(
  tx: Transaction,
  env: Env,
  { id, directory, nodeId, dryRun }: RevertVolumeRequest,
): RevertVolumeResponse {
  const volume = volumeOf(tx, id);
  const { name, setAside, jointRestore } = volume.value;
  const chosen = found(
    setAside.find((each) => each.directory === directory),
    'volume',
    directoryVolumeName(name, directory),
  );
  const target = targetOf(tx, nodeId);
  const dataOf = ({ value }: Volume): SetAsideData | undefined =>
    value.setAside.find((each) => isOfSameTime(each, chosen));
  const volumes = volumeRecords.all(tx).filter(dataOf).toSorted(byId);
  const refuse = (cause: string): Error =>
    failedPrecondition(`cannot revert volume ${name}: ${cause}`);
  const restoredWith = (jointRestore?.otherNames ?? []).flatMap((other) =>
    volumeRecords.find(tx, other),
  );
  for (const { place, pending } of volumes.flatMap((each) => dataOf(each) ?? [])) {
    const node = `node ${place?.hostname ?? ''}`;
    if (!isAlive(tx.nodes.get(place?.nodeId ?? '')))
      throw refuse(`the data is on ${node}, which is down. Wait until it is back`);
    if (pending) throw refuse(`${node} has yet to set the data aside. Try again in a moment`);
  }
  for (const { value } of [...volumes, ...restoredWith]) {
    if (value.operation !== undefined && !isStuck(tx, value))
      throw refuse(`volume ${value.name} is ${operationTitle(value.operation)}. Wait for that`);
  }
  for (const each of volumes) refuseDuringDeploy(tx, each, 'revert', env.nowMs());
  const names = volumes.map(({ value }) => value.name);
  const unchanged = [...groupOf(tx, volume), ...restoredWith].filter((each) => !dataOf(each));
  const unchangedNames = [...new Set(unchanged.map(({ value }) => value.name))];
  if (dryRun) return { operationId: '', names, unchangedNames };
  const parts = tiedGroups(
    volumes,
    (a, b) =>
      dataOf(a)?.place?.nodeId === dataOf(b)?.place?.nodeId &&
      (!isReplaced(chosen) || shareTask(a.value, b.value)),
  );
  const operationId = startInParts(tx, env, parts, (each) => {
    const { place: source, directory: sourceDirectory, at: dataAt, bytes } = dataOf(each) ?? chosen;
    const kind = VolumeOperationKind.FAILOVER;
    return { kind, isRevert: true, source, sourceDirectory, target, dataAt, bytes };
  });
  return { operationId, names, unchangedNames };
}
