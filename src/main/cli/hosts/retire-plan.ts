/** What `node retire` checks before it changes anything (RET1). */
import { clusterStatus } from '../../../shared/client/nodes/cluster-status.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { fileProtectionText, listServiceData } from '../../../shared/client/data-notes.ts';
import { nodeName, skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { keptVersionsOf } from '../../../shared/model/data/mount-labels.ts';
import { completeCopiesOf } from '../../../shared/model/data/volume-moves.ts';
import { isSticky } from '../../../shared/model/data/volumes.ts';
import { printable } from '../../../shared/restic/output.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import type { ServiceData } from '../../../shared/wire/gen/mounts.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { VolumeMode, VolumeRecordState } from '../../../shared/wire/gen/volume_records.ts';
import { type NamedVolume, NamedVolumeStatus } from '../../../shared/wire/gen/volumes.ts';
import { CommandError } from '../command-error.ts';
import { checkDrain } from '../volume/drain.ts';
import { readOrdinary } from '../without-previews.ts';
import { isUnavailable } from '../../../shared/model/data/volume-status.ts';
import { restoreAdvice } from '../../../shared/model/data/restore-advice.ts';

export const retireRefusal = (node: Node, ...causes: readonly string[]): CommandError =>
  new CommandError(causes.map((cause) => `cannot retire node ${nodeName(node)}: ${cause}`));

/** Returns the other managers. @throws CommandError if the cluster cannot do without the node */
export async function remainingManagers(
  { control, operations }: Cluster,
  node: Node,
): Promise<readonly Node[]> {
  if (isEngineNode(node)) {
    throw retireRefusal(
      node,
      'it is a Docker Engine; drain and demote it, run "docker swarm leave" on its host, and then "skein node rm"',
    );
  }
  const { nodes } = await control.ListNodes({});
  const others = nodes.filter(({ id, managerStatus }) => managerStatus && id !== node.id);
  if (node.managerStatus === undefined) return others;
  if (others.length === 0)
    throw retireRefusal(
      node,
      'it is the last manager; first promote another node with "skein node promote"',
    );
  const { members } = clusterStatus(await operations.Status({ withPeers: true }));
  const missing = members.filter(({ nodeId, answers }) => !answers && nodeId !== node.id);
  if (missing.length < others.length / 2) return others;
  const names = missing.map(({ name }) => name).join(', ');
  throw retireRefusal(node, `the cluster would lose quorum; first start or retire ${names}`);
}

const isHeldBy = ({ nodeIds, mode, record }: NamedVolume, { id }: Node): boolean =>
  nodeIds.length === 1 &&
  nodeIds[0] === id &&
  isSticky(mode) &&
  record?.state === VolumeRecordState.BOUND;

/** A standby's copy may be all that is left of a volume, or the newest that is. */
const needsCopyOn = (volume: NamedVolume, { id }: Node): boolean =>
  isUnavailable(volume) &&
  volume.record !== undefined &&
  completeCopiesOf(volume.record).some(({ place }) => place?.nodeId === id);

async function strandedFiles(
  cluster: Cluster,
  serviceData: readonly ServiceData[],
  node: Node,
): Promise<readonly string[]> {
  const { services } = await cluster.control.ListServices({});
  const ordinary = await readOrdinary(cluster);
  return serviceData.flatMap(({ service, stateFiles }) => {
    const found = services.find((each) => each.spec.annotations.name === service);
    if (found !== undefined && !ordinary.service(found)) return [];
    const files = found === undefined ? [] : keptVersionsOf(found.spec.task);
    return stateFiles
      .filter(({ nodeIds }) => nodeIds.includes(node.id))
      .map(({ path }) => {
        const cause = `the changed file ${path} of service ${service} would stay on it`;
        const file = files.find(({ name }) => printable(name) === path);
        if (file === undefined) return cause;
        return `${cause}. ${fileProtectionText(service, { target: file.target, file }, services)}`;
      });
  });
}

/**
 * The data that would leave the cluster with the node, each with the fix. That of previews is expendable.
 *
 * @param willDrain whether a drain is still to move the volumes in mode follow
 */
export async function strandedData(
  cluster: Cluster,
  node: Node,
  willDrain: boolean,
): Promise<readonly string[]> {
  const listed = await unless(Code.UNIMPLEMENTED, cluster.volumes.ListNamedVolumes({}));
  if (listed === undefined)
    return [
      'the leader cannot list volumes, so their data would stay on it; upgrade the managers, or demote those that are Docker Engines',
    ];
  const isDown = node.status.state === NodeStatusState.DOWN;
  const moves = willDrain && !isDown;
  const fix = ({ name, record, backupAt }: NamedVolume): string =>
    isDown
      ? [
          'start the node',
          ...(record !== undefined && completeCopiesOf(record).length > 0
            ? ['use "skein volume failover"']
            : []),
          ...(record === undefined || backupAt === undefined
            ? []
            : [`use ${restoreAdvice(record, listed.volumes).text}`]),
        ].join(', or ')
      : `let it move with "${skeinCommand('volume', 'update', '--mode', 'follow', name)}"`;
  const ordinary = await readOrdinary(cluster);
  const wanted = listed.volumes.filter(ordinary.volume);
  const volumes = wanted
    .filter((volume) => isHeldBy(volume, node) && !(moves && volume.mode === VolumeMode.FOLLOW))
    .map((volume) => `volume ${volume.name} would stay on it; ${fix(volume)}`);
  const pooled = wanted
    .filter(
      ({ status, nodeIds }) => status === NamedVolumeStatus.POOL_FAULT && nodeIds.includes(node.id),
    )
    .map(
      ({ name }) =>
        `volume ${name} would stay in its pool, which cannot be used; repair the pool, or fail over or restore the volume`,
    );
  const copies = listed.volumes
    .filter((volume) => needsCopyOn(volume, node))
    .map(
      ({ name, hostname }) =>
        `it has a standby copy of volume ${name}, whose data on ${hostname} is unavailable; first recover that node, or run "${skeinCommand('volume', 'failover', name)}"`,
    );
  const serviceData = await listServiceData(cluster);
  const files = await strandedFiles(cluster, serviceData, node);
  const directories = serviceData
    .flatMap((data) => (data.stays ? data.directories : []))
    .filter(({ nodeIds }) => nodeIds.length === 1 && nodeIds[0] === node.id)
    .map(
      ({ path }) =>
        `the bind mount ${path} would stay on it; copy it to another node and run "${skeinCommand('volume', 'adopt', path)} NODE"`,
    );
  const ofDrain = moves ? (await checkDrain(cluster, node.id)).refusals : [];
  return [...volumes, ...pooled, ...copies, ...new Set([...directories, ...files]), ...ofDrain];
}
