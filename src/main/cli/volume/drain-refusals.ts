/** Why `skein node drain` does not begin. */
import { VolumeMode } from '../../../shared/wire/gen/volume_records.ts';
import type { ListNamedVolumesResponse, NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { boundServices } from '../../../shared/client/deploy/volume-warnings.ts';

/** Volumes are loose by default after an upgrade or a takeover, so the user may not know that they are. */
function whyLoose(volume: NamedVolume, nodeId: string): string[] {
  const { name, mode, writtenMode, nodeIds } = volume;
  const [service] = boundServices(volume);
  const isLoose = mode === VolumeMode.LOOSE && writtenMode !== VolumeMode.LOOSE;
  const isOnlyHere = nodeIds.length === 1 && nodeIds[0] === nodeId;
  if (!isLoose || !isOnlyHere || service === undefined) return [];
  return [
    `service ${service} would start on another node without the data of volume ${name}. ` +
      `Run "skein volume update --mode follow ${name}" first, or "--mode loose" to accept that`,
  ];
}

/** During an upgrade, a drain would stop the tasks and then fail to move their volumes. */
function whyUnverified({ volumes, nodes }: ListNamedVolumesResponse, nodeId: string): string[] {
  const volume = volumes.find(
    ({ mode, nodeIds, usedBy }) =>
      mode === VolumeMode.FOLLOW && nodeIds.includes(nodeId) && usedBy.length > 0,
  );
  const older = nodes.filter(({ abilities }) => !abilities.verifiesCopies);
  const others = nodes.filter((node) => node.nodeId !== nodeId);
  const own = older.filter((node) => node.nodeId === nodeId);
  const [cause] = own.length === 0 && others.every((node) => older.includes(node)) ? others : own;
  // An older leader does not say which node is which.
  if (volume === undefined || cause === undefined || cause.nodeId === '') return [];
  return [
    `volume ${volume.name} cannot move, because node ${cause.hostname} runs an older version of Skein. ` +
      'Upgrade it first, which needs no drain, or add --leave-volumes',
  ];
}

export const drainRefusals = (
  listed: ListNamedVolumesResponse,
  nodeId: string,
  { leaveVolumes }: { readonly leaveVolumes: boolean },
): readonly string[] => [
  ...listed.volumes.flatMap((volume) => whyLoose(volume, nodeId)),
  ...(leaveVolumes ? [] : whyUnverified(listed, nodeId)),
];
