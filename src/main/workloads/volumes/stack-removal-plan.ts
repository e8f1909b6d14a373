/** Decides what `stack rm --volumes` deletes, for its plan and again just before each deletion (VAPI72, VAPI73). */
import { hasMountAbility } from '../../../shared/model/data/mount-labels.ts';
import { keptDataTitles } from '../../../shared/model/data/volume-titles.ts';
import type { VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import { RemoveStackDataResponse } from '../../../shared/wire/gen/volumes.ts';
import type { Stored } from '../../cluster/store/record-kind.ts';
import { builtImageNamesOf } from '../images/retention.ts';
import { isPreview } from '../previews/stored.ts';
import type { View } from '../../cluster/store/view.ts';
import { declarationOf } from './declarations.ts';
import type { DeletionContext } from './deletion.ts';
import { serviceMounts } from './mounts.ts';
import { anonymousMounts } from './node-data/kept-volumes.ts';
import type { NodeVolumes } from './node-volumes.ts';
import { emptyArchiveFor, showsOnlySentFiles } from './only-sent-files.ts';
import { volumeNamesOf, whyKept } from './stack-data.ts';
import { placeOf, volumeRecords } from './stored.ts';

/** Why a volume is not deleted. */
type Obstacle = {
  readonly text: string;
  /** A node did not answer, so a repeated command may delete the volume. */
  readonly isTemporary?: true;
};

const isSentDirectory = (view: View, stack: string, name: string): boolean =>
  declarationOf(view, stack, name, serviceMounts(view).get(name)).isSentDirectory;

export async function planStackRemoval(
  context: DeletionContext,
  stack: string,
): Promise<RemoveStackDataResponse> {
  const { store, nodes } = context;
  const volumes: string[] = [];
  const notes: string[] = [];
  for (const name of [...store.head((view) => volumeNamesOf(view, nodes, stack))].toSorted()) {
    const obstacle = await obstacleTo(context, stack, name);
    if (obstacle === undefined) volumes.push(name);
    else notes.push(obstacle.isTemporary ? `cannot examine ${obstacle.text}` : obstacle.text);
  }
  return store.head((view) => {
    const mounts = anonymousMounts(view);
    const records = volumes.flatMap((name) => volumeRecords.find(view, name));
    const images = [...builtImageNamesOf(view, stack)].toSorted();
    return RemoveStackDataResponse.create({
      volumes,
      notes,
      hasOnlySentFiles:
        !isPreview(view, stack) && volumes.every((name) => isSentDirectory(view, stack, name)),
      anonymousMounts: volumes.flatMap((name) => mounts.get(name) ?? []),
      alsoDeleted: [
        ...records.flatMap(({ value }) => keptDataTitles(value)),
        ...images.map((name) => `the built images named ${name} that no other stack uses`),
      ],
    });
  });
}

/** The record ID that each node's volume is deleted with. The homes come last, so that a record that stays is true. */
export function placesOf(
  nodes: NodeVolumes,
  stack: string,
  name: string,
  records: readonly Stored<VolumeRecord>[],
): ReadonlyMap<string, string> {
  const reported = [...nodes.named(name)].flatMap(([nodeId, volume]) =>
    volume.stack === stack || records.some(({ id }) => id === volume.recordId)
      ? [[nodeId, volume.recordId] as const]
      : [],
  );
  const former = records.flatMap(({ id, value }) =>
    value.setAside.flatMap(({ pending, place }) =>
      pending && place ? [[place.nodeId, id] as const] : [],
    ),
  );
  const homes = new Map(
    records.flatMap(({ id, value }) => (value.home ? [[value.home.nodeId, id] as const] : [])),
  );
  return new Map([...[...former, ...reported].filter(([nodeId]) => !homes.has(nodeId)), ...homes]);
}

export async function obstacleTo(
  context: DeletionContext,
  stack: string,
  name: string,
): Promise<Obstacle | undefined> {
  const { store, nodes } = context;
  const cause = store.head((view) => whyKept(view, nodes, stack, name));
  if (cause !== undefined) return { text: `volume ${name} stays: ${cause}` };
  // A preview's directories are as expendable as its volumes.
  const isDirectory = store.head(
    (view) => isSentDirectory(view, stack, name) && !isPreview(view, stack),
  );
  return isDirectory ? await directoryObstacle(context, stack, name) : undefined;
}

/** Under Compose, a sent directory is the user's, and "down --volumes" keeps it. So it must be known to have only sent files. */
async function directoryObstacle(
  { store, nodes }: DeletionContext,
  stack: string,
  name: string,
): Promise<Obstacle | undefined> {
  const stays = (where: string, cause: string): Obstacle => ({
    text: `${where} stays: it is a bind-mounted directory, and ${cause}. Delete it with "skein volume rm ${name}"`,
  });
  const records = store.head((view) => volumeRecords.find(view, name));
  if (records.some(({ value }) => value.setAside.length > 0))
    return stays(`volume ${name}`, 'has data that was set aside');
  const isLost = ({ home }: VolumeRecord): boolean =>
    home === undefined || nodes.lacks(home.nodeId, name);
  if (records.some(({ value }) => isLost(value) && value.standbys.length > 0))
    return stays(`volume ${name}`, 'only its standby copies are left');
  for (const nodeId of placesOf(nodes, stack, name, records).keys()) {
    const node = store.head((view) => view.nodes.get(nodeId));
    if (node === undefined) return stays(`volume ${name}`, 'its node was removed from the cluster');
    if (nodes.lacks(nodeId, name)) continue;
    const where = `volume ${name} on node ${placeOf(node).hostname}`;
    const changes = hasMountAbility(node, 'previews')
      ? await nodes.preview(nodeId, emptyArchiveFor(name))
      : undefined;
    if (typeof changes === 'string') return { text: `${where}: ${changes}`, isTemporary: true };
    if (changes === undefined || !showsOnlySentFiles(changes))
      return stays(where, 'may have more than the files that were sent');
  }
  return undefined;
}
