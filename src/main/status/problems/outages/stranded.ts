/** What becomes of the volumes whose node is down, and what each way to continue without that node loses. */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { byCaptureTime } from '../../../../shared/model/data/data-order.ts';
import { restoreAdvice } from '../../../../shared/model/data/restore-advice.ts';
import { isFailoverReady, leaseOf } from '../../../../shared/model/data/volume-failover.ts';
import { predatesBackup, undoWarning } from '../../../../shared/model/data/volume-moves.ts';
import { titleAmong } from '../../../../shared/model/data/volume-titles.ts';
import { hostDate } from '../../../../shared/model/host-time.ts';
import { namesText } from '../../../../shared/model/monitoring/problem-text.ts';
import { sentence } from '../../../../shared/model/monitoring/sentence.ts';
import { durationMs, millisOf } from '../../../../shared/model/time.ts';
import type { SentencePart } from '../../../../shared/wire/gen/problems.ts';
import type { View } from '../../../cluster/store/view.ts';
import { backedUpAt } from '../../../workloads/volumes/backup-state.ts';
import { knownVolumes } from '../../../workloads/volumes/known-volumes.ts';
import { groupOf, type Volume } from '../../../workloads/volumes/moves/groups.ts';
import { remainingCopies, usableCopy } from '../../../workloads/volumes/moves/wishes.ts';
import { anonymousMounts } from '../../../workloads/volumes/node-data/kept-volumes.ts';

/** Such as `volumes a, b`. */
export function volumesText(view: View, volumes: readonly Volume[]): string {
  const mounts = [...anonymousMounts(view).values()];
  const titles = volumes.map(({ value }) => titleAmong(value.name, mounts));
  return `volume${titles.length === 1 ? '' : 's'} ${namesText(titles)}`;
}

export type Stranded = {
  /** When all of them have failed over by themselves. Undefined if one will not. */
  readonly failoverAt: Date | undefined;
  /** A failover loses the later writes. Undefined if none has a copy to fail over to. */
  readonly copiedAt: Date | undefined;
  /** Why they do not fail over by themselves. */
  readonly obstacle: string;
  /** The commands that fail them over, each in quotes. */
  readonly commands: string;
  /** What else a failover does, and what is left for the volumes without a copy. */
  readonly notes: readonly SentencePart[][];
  /** The names of those that only a user fails over. */
  readonly manual: readonly string[];
};

/** One failover takes a whole group. */
function commandsOf(view: View, volumes: readonly Volume[]): string {
  const covered = new Set<string>();
  const commands = volumes.flatMap((volume) => {
    if (covered.has(volume.id)) return [];
    for (const { id } of groupOf(view, volume)) covered.add(id);
    return `"${skeinCommand('volume', 'failover', volume.value.name)}"`;
  });
  return commands.join(' and ');
}

function obstacleOf(view: View, waiting: readonly Volume[], uncopied: readonly Volume[]): string {
  if (uncopied.length > 0) {
    const isAway = uncopied.some(({ value }) => remainingCopies(view, value).length > 0);
    return `there is no standby copy of ${volumesText(view, uncopied)}${isAway ? ' on a node that is up' : ''}`;
  }
  const error = waiting.map(({ value }) => value.failoverObstacle?.error).find(Boolean);
  const volumes = volumesText(view, waiting);
  return error === undefined
    ? `automatic failover is off for ${volumes}`
    : `${volumes} cannot fail over automatically: ${error}`;
}

function backupNote(view: View, volumes: readonly Volume[], host: string): SentencePart[][] {
  // A copy whose node is away may return, and is newer than a backup.
  const alone = volumes.filter(({ value }) => remainingCopies(view, value).length === 0);
  const saved = volumes.find((volume) => {
    const [at, copy] = [backedUpAt(view, volume), usableCopy(view, volume.value)];
    return copy ? predatesBackup(copy, at) : at !== undefined && alone.includes(volume);
  });
  const unsaved = alone.filter((volume) => backedUpAt(view, volume) === undefined);
  const notes =
    unsaved.length === 0
      ? []
      : [
          sentence`there is no backup of ${volumesText(view, unsaved)} either, so keep the disk of ${host}`,
        ];
  if (saved === undefined) return notes;
  const at = new Date(millisOf(backedUpAt(view, saved)));
  const { text } = restoreAdvice(saved.value, knownVolumes(view));
  return [
    sentence`only if ${host} is permanently lost, restore the last backup, which loses the writes since ${at}: run ${text}`,
    ...notes,
  ];
}

/** @param downMs since when their node has been down; undefined if it was removed */
export function strandedOf(
  view: View,
  volumes: readonly Volume[],
  { host, downMs }: { readonly host: string; readonly downMs: number | undefined },
): Stranded {
  const copied = volumes.filter(({ value }) => usableCopy(view, value) !== undefined);
  const uncopied = volumes.filter((volume) => !copied.includes(volume));
  const waiting = copied.filter(({ value }) => downMs === undefined || !isFailoverReady(value));
  const oldest = copied
    .flatMap(({ value }) => usableCopy(view, value) ?? [])
    .toSorted(byCaptureTime)
    .at(-1);
  const afterMs = Math.max(...copied.map(({ value }) => durationMs(leaseOf(value)?.after)));
  const isAutomatic = downMs !== undefined && waiting.length + uncopied.length === 0;
  const warning = copied.map(({ value }) => undoWarning(value)).find(Boolean);
  return {
    failoverAt: isAutomatic ? new Date(downMs + afterMs) : undefined,
    copiedAt: oldest && hostDate(oldest.at),
    obstacle: isAutomatic ? '' : obstacleOf(view, waiting, uncopied),
    commands: commandsOf(view, copied),
    notes: [
      ...(warning === undefined ? [] : [sentence`${warning}`]),
      ...backupNote(view, isAutomatic ? [] : volumes, host),
    ],
    manual: waiting.flatMap(({ value }) => (value.failoverObstacle ? [] : value.name)),
  };
}
