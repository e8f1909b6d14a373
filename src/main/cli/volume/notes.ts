/** Warnings and hints about volumes, for the commands that list and drain (VAPI14). */
import { operationText } from '../../../shared/model/volume-moves.ts';
import { divergedDoubt, doubtText, unconfirmedDoubt } from '../../../shared/model/volume-place.ts';
import { directoryVolumeName, isSticky, modeName } from '../../../shared/model/volumes.ts';
import { VolumeMode } from '../../../shared/wire/gen/volume_records.ts';
import { type NamedVolume, NamedVolumeStatus } from '../../../shared/wire/gen/volumes.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { managerFeatures } from '../../../shared/client/features.ts';
import {
  allVolumes,
  boundServices,
  type Warning,
} from '../../../shared/client/deploy/volume-warnings.ts';
import { unlessGone } from '../../../shared/client/deploy/warnings.ts';
import { warningsOf } from '../present/plan.ts';
import { failedOverText, recentFailoverOf } from '../../../shared/model/volume-failover.ts';

const { MISSING, NODE_DOWN, NODE_REMOVED } = NamedVolumeStatus;
const LOST: ReadonlySet<NamedVolumeStatus> = new Set([MISSING, NODE_DOWN, NODE_REMOVED]);
export const isLost = ({ status }: NamedVolume): boolean => LOST.has(status);

/** For a volume whose node may not have the newest data. */
export function placeNotes(volume: NamedVolume): readonly string[] {
  const { name, record } = volume;
  if (record === undefined || record.operation !== undefined) return [];
  const unconfirmed = unconfirmedDoubt(record, isLost(volume));
  const diverged = divergedDoubt(record);
  return [
    ...(unconfirmed ? [`no task starts on volume ${name}: ${doubtText(unconfirmed)}`] : []),
    ...(diverged ? [`volume ${name}: ${doubtText(diverged)}`] : []),
  ];
}

/** What a table's cell has no room for. */
export function workNotes({
  name,
  record,
  progress,
  protectionWarnings,
}: NamedVolume): readonly Warning[] {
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
    ...(failover ? [`volume ${name} ${failedOverText(failover)}`] : []),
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

/** What draining this node does to the services whose data only it has. */
export async function drainNotes(clients: Cluster, nodeId: string): Promise<string> {
  const volumes = (await allVolumes(clients)).filter(({ record }) => record !== undefined);
  const canMove =
    volumes.length > 0 &&
    (await managerFeatures(clients)).every(
      ({ engine, features }) =>
        engine || features.length === 0 || features.includes('volume-moves'),
    );
  return warningsOf(
    volumes
      .filter(
        (volume) =>
          volume.nodeIds.includes(nodeId) &&
          (volume.nodeIds.length === 1 || volume.status === NamedVolumeStatus.NODE_DRAINED),
      )
      .flatMap((volume) =>
        boundServices(volume).map((service): Warning => {
          const { name, hostname, mode, record } = volume;
          if (canMove && mode === VolumeMode.FOLLOW && record?.staysDuringDrain !== true) {
            return {
              note:
                `service ${service} moves to another node with volume ${name}. If the volume cannot move, ` +
                `the service stops and waits until node ${hostname} is active again`,
            };
          }
          const effect = isSticky(mode)
            ? `stops and waits until node ${hostname} is active again`
            : 'moves to another node without its data';
          return `service ${service} ${effect}: volume ${name} is on this node (mode ${modeName(mode)})`;
        }),
      ),
  );
}
