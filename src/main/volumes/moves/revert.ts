/** Returns to data that was set aside, when a user asks for it (VMOV13). */
import type { Env } from '../../../shared/kit/env.ts';
import { operationTitle } from '../../../shared/model/volume-moves.ts';
import { directoryVolumeName } from '../../../shared/model/volumes.ts';
import { failedPrecondition, found } from '../../../shared/rpc/refusals.ts';
import { type SetAsideData, VolumeOperationKind } from '../../../shared/wire/gen/volume_records.ts';
import type {
  RevertVolumeRequest,
  RevertVolumeResponse,
} from '../../../shared/wire/gen/volumes.ts';
import type { Transaction } from '../../store/transaction.ts';
import { volumeRecords } from '../stored.ts';
import { isStuck, makeWay, startOperation, targetOf, volumeOf } from './begin.ts';
import { byId, groupOf, type Volume } from './groups.ts';
import { isUp } from './wishes.ts';

/** The directories of one operation have one id. */
const isOfSameTime = (a: SetAsideData, b: SetAsideData): boolean =>
  a.place?.nodeId === b.place?.nodeId && a.reason === b.reason && a.directory === b.directory;

export function revert(
  tx: Transaction,
  env: Env,
  { id, directory, nodeId, dryRun }: RevertVolumeRequest,
): RevertVolumeResponse {
  const volume = volumeOf(tx, id);
  const { name, setAside } = volume.value;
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
  const { place: source } = chosen;
  const node = `node ${source?.hostname ?? ''}`;
  if (!isUp(tx.nodes.get(source?.nodeId ?? '')))
    throw refuse(`the data is on ${node}, which is down. Wait until it is back`);
  for (const each of volumes) {
    const { operation } = each.value;
    if (operation !== undefined && !isStuck(tx, each.value))
      throw refuse(`volume ${each.value.name} is ${operationTitle(operation)}. Wait for that`);
    if (dataOf(each)?.pending === true)
      throw refuse(`${node} has yet to set the data aside. Try again in a moment`);
  }
  const names = volumes.map(({ value }) => value.name);
  const unchangedNames = groupOf(tx, volume)
    .filter((each) => dataOf(each) === undefined)
    .map(({ value }) => value.name);
  if (dryRun) return { operationId: '', names, unchangedNames };
  makeWay(tx, env, volumes);
  const operationId = startOperation(tx, env, volumes, (each) => ({
    kind: VolumeOperationKind.FAILOVER,
    isRevert: true,
    source,
    sourceDirectory: directory,
    target,
    dataAt: chosen.at,
    bytes: dataOf(each)?.bytes ?? 0,
  }));
  return { operationId, names, unchangedNames };
}
