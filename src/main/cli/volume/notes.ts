/** Warnings and hints about volumes, for the commands that list volumes and remove nodes (VAPI14). */
import { mountsInUse } from '../../../shared/model/data/volume-titles.ts';
import { failoverReport } from '../../../shared/model/data/failover-mismatch.ts';
import { operationText } from '../../../shared/model/data/volume-moves.ts';
import {
  divergedDoubt,
  doubtText,
  unconfirmedDoubt,
} from '../../../shared/model/data/volume-place.ts';
import { directoryVolumeName } from '../../../shared/model/data/volumes.ts';
import { type NamedVolume, NamedVolumeStatus } from '../../../shared/wire/gen/volumes.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { unlessGone } from '../../../shared/client/deploy/warnings/warnings.ts';
import { warningsOf } from '../present/plan.ts';
import {
  checkText,
  failedChecksOf,
  recentFailoverOf,
} from '../../../shared/model/data/volume-failover.ts';
import { allVolumes } from '../../../shared/client/data-notes.ts';
import type { Warning } from '../../../shared/client/consequences/check.ts';
import { restoreAdvice } from '../../../shared/model/data/restore-advice.ts';
import { compareHostTimes, hostTimeText } from '../../../shared/model/host-time.ts';
import { isLost } from '../../../shared/model/data/volume-status.ts';

const { POOL_FAULT } = NamedVolumeStatus;

/** For a volume whose node may not have the newest data, or cannot reach it. */
export function placeNotes(volume: NamedVolume, all: readonly NamedVolume[]): readonly string[] {
  const { name, hostname, status, record } = volume;
  if (record === undefined || record.operation !== undefined) return [];
  const unconfirmed = unconfirmedDoubt(record, isLost(volume), () => all);
  const diverged = divergedDoubt(record, () => all);
  return [
    ...(unconfirmed ? [`no task starts on volume ${name}: ${doubtText(unconfirmed)}`] : []),
    ...(diverged ? [`volume ${name}: ${doubtText(diverged)}`] : []),
    ...(status === POOL_FAULT
      ? [
          `volume ${name} may be intact, but its last task could not use the pool of node ${hostname}. Repair the pool, or else run "skein volume failover ${name}" or ${restoreAdvice(record, all).text}`,
        ]
      : []),
  ];
}

/** What a table's cell has no room for. */
export function workNotes(
  { name, record, progress, protectionWarnings }: NamedVolume,
  all: readonly NamedVolume[],
): readonly Warning[] {
  if (record === undefined) return [];
  const { operation, outcome, copyFailure, failoverObstacle } = record;
  const failover = recentFailoverOf(record, Date.now());
  const isStuck = operation === undefined && outcome?.gaveUp === true;
  return [
    ...(operation === undefined
      ? []
      : [{ note: `volume ${name} is ${operationText(record, progress)}` }]),
    ...(isStuck ? [`cannot move volume ${name}: ${outcome.error}`] : []),
    ...(copyFailure === undefined ? [] : [`cannot copy volume ${name}: ${copyFailure.error}`]),
    ...(failoverObstacle &&
    !protectionWarnings.some((text) => text.endsWith(failoverObstacle.error))
      ? [`volume ${name} cannot fail over automatically: ${failoverObstacle.error}`]
      : []),
    ...failedChecksOf(record, Date.now())
      .map(checkText)
      .filter((text) => failoverObstacle?.error.includes(text) !== true)
      .map((text) => `the tasks of volume ${name} could not start on its standby: ${text}`),
    ...(failover
      ? [`volume ${name} ${failoverReport(record, failover, all, mountsInUse(all))}`]
      : []),
    ...record.setAside
      .filter(
        ({ epoch, replacedBy, writtenAt }) =>
          epoch === record.epoch - 1 &&
          replacedBy !== undefined &&
          compareHostTimes(writtenAt, replacedBy) > 0,
      )
      .map(({ directory, replacedBy, writtenAt }) => ({
        note:
          `volume ${name} has failed over to a copy of ${hostTimeText(replacedBy)}, but its old node's data has writes until ` +
          `${hostTimeText(writtenAt)}. To return to that data, run "skein volume revert ${directoryVolumeName(name, directory)}"`,
      })),
  ];
}

/** The engine volumes of standby copies and of data that was set aside, each with its node. */
const keptVolumes = (
  volumes: readonly NamedVolume[],
): { name: string; nodeId: string | undefined }[] =>
  volumes.flatMap(({ name, record }) => {
    const { standbys = [], setAside = [] } = record ?? {};
    const spares = standbys.map(({ place, spareDirectory }) => ({
      place,
      directory: spareDirectory,
    }));
    return [...standbys, ...spares, ...setAside.filter(({ pending }) => !pending)]
      .filter(({ directory }) => directory !== '')
      .map(({ place, directory }) => ({
        name: directoryVolumeName(name, directory),
        nodeId: place?.nodeId,
      }));
  });

/** After a node's removal: its data that no other node has inherited. */
export async function forgottenNotes(
  cluster: Cluster,
  before: readonly NamedVolume[],
  node: { readonly id: string; readonly name: string },
): Promise<string> {
  const names = new Set(
    keptVolumes(before).flatMap(({ name, nodeId }) => (nodeId === node.id ? name : [])),
  );
  if (names.size === 0) return '';
  const lookUp = async (): Promise<string[]> => {
    for (const { name, nodeId } of keptVolumes(await allVolumes(cluster)))
      if (nodeId !== node.id) names.delete(name);
    if (names.size === 0) return [];
    return [
      `Skein no longer tracks the standby copies and set-aside data on ${node.name}. ` +
        `They stay on that host until you run "docker volume rm" there: ${[...names].join(', ')}`,
    ];
  };
  return warningsOf(await unlessGone('volumes', lookUp()));
}
