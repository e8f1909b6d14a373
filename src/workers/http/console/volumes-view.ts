/** The view of all named volumes. */
import { pageOf, wordFilter } from '../../../shared/console/paging.ts';
import type { VolumeRow, VolumesView } from '../../../shared/console/views.ts';
import { byAlphabet } from '../../../shared/kit/alphabet.ts';
import { hasDrills, tookText } from '../../../shared/model/backups/drills.ts';
import {
  fallbacksOf,
  newestCopyOf,
  operationText,
} from '../../../shared/model/data/volume-moves.ts';
import { isLost } from '../../../shared/model/data/volume-status.ts';
import { modeName } from '../../../shared/model/data/volumes.ts';
import { wordFor } from '../../../shared/spec/message-json.ts';
import { NamedVolume, NamedVolumeStatus } from '../../../shared/wire/gen/volumes.ts';
import { type ListQuery, Problems } from './list-views.ts';
import { problemRows } from './problem-rows.ts';
import { clipped, timeOf } from './rows.ts';
import type { ViewContext, ViewSource } from './shared-view.ts';
import { volumeTitle } from '../../../shared/model/data/volume-titles.ts';

const USERS_MAX = 20;
const SEPARATE_MAX = 10;

function volumeRow(volume: NamedVolume, codes: readonly string[]): VolumeRow {
  const { id, name, record, settings, restoreProof: proof } = volume;
  const copy = record && newestCopyOf(record);
  const hasCopies = copy !== undefined || (settings?.copies?.count ?? 0) > 0;
  const hasBackups = volume.backupAt !== undefined || settings?.backup !== undefined;
  const has = (prefix: string): boolean => codes.some((code) => code.startsWith(prefix));
  return {
    id: id || `name:${name}`,
    name,
    ...(volume.anonymousMount && { title: volumeTitle(volume) }),
    node: volume.hostname,
    mode: modeName(volume.mode),
    size: volume.size?.bytes ?? null,
    users: volume.usedBy.slice(0, USERS_MAX),
    userCount: volume.usedBy.length,
    state: wordFor(NamedVolumeStatus, volume.status),
    ...(isLost(volume) &&
      record !== undefined &&
      fallbacksOf(record).length > 0 &&
      record.operation === undefined && { canFailOver: true }),
    operation: clipped(record === undefined ? '' : operationText(record, volume.progress)),
    copy: hasCopies
      ? {
          at: timeOf(copy?.capturedAt),
          place: copy?.place?.hostname ?? '',
          hasProblem: has('copy-'),
        }
      : null,
    backup: hasBackups
      ? {
          at: timeOf(volume.backupAt),
          place: settings?.backup?.to ?? '',
          hasProblem: has('backup-'),
        }
      : null,
    ...(volume.backupPoint && { point: volume.backupPoint }),
    ...(hasDrills(volume) && {
      drill: {
        at: timeOf(proof?.at),
        took: proof ? tookText(proof) : '',
        hasProblem: has('drill-'),
      },
    }),
  };
}

const separateRows = ({ id, name, split }: NamedVolume): readonly VolumeRow[] =>
  (split?.volumes ?? []).slice(0, SEPARATE_MAX).map(({ nodeId, ...rest }) => ({
    ...volumeRow(NamedVolume.create({ ...rest, id: `${id || name}@${nodeId}`, name }), []),
    state: 'separate',
  }));

export function volumesView(
  context: ViewContext,
  { filter, offset }: ListQuery,
): ViewSource<VolumesView> {
  const problems = new Problems(context);
  const matches = wordFilter(filter);
  return {
    // Sizes and progress are not in the store, so they arrive with the periodic reads.
    scope: () => ({ kinds: ['service', 'node'] }),
    read: async (cluster) => {
      const [{ volumes }] = await Promise.all([
        cluster.volumes.ListNamedVolumes({}, { signal: context.signal }),
        problems.follow(cluster),
      ]);
      const matching = volumes
        .filter((each) => matches([each.name, volumeTitle(each), each.hostname, ...each.usedBy]))
        .toSorted((a, b) => byAlphabet(volumeTitle(a), volumeTitle(b)) || byAlphabet(a.id, b.id));
      const { rows, paging } = pageOf(matching, offset);
      return () => {
        const own = problems.last?.problems.filter(({ kind }) => kind === 'volume') ?? [];
        const byVolume = Map.groupBy(own, ({ objectId }) => objectId);
        const codesOf = (id: string) => byVolume.get(id)?.map(({ code }) => code) ?? [];
        return {
          problems: problemRows(own),
          volumes: rows.flatMap((volume) => [
            volumeRow(volume, codesOf(volume.id)),
            ...separateRows(volume),
          ]),
          paging,
          volumeCount: volumes.length,
          notes: problems.notes.map((text) => clipped(text)),
        };
      };
    },
  };
}
