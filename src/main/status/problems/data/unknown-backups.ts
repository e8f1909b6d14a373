/** The one problem for all backups that the cluster has no record of starting (BAK79). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { millisOf, secondText } from '../../../../shared/model/time.ts';
import type { UnknownBackup } from '../../../../shared/wire/gen/backups.ts';
import type { View } from '../../../cluster/store/view.ts';
import { undecidedBackups } from '../../../workloads/volumes/backups/unknown.ts';
import type { Found } from '../source.ts';

const NAMED_MAX = 3;

const textOf = ({ pointId, dataAt }: UnknownBackup): string =>
  `${pointId} of ${secondText(millisOf(dataAt))}`;

/** After a second return to a snapshot, the newest point lacks what was written after the first. */
function othersText(backups: readonly UnknownBackup[]): string {
  const count = new Set(backups.map(({ pointId }) => pointId)).size - 1;
  return count === 0 ? '' : `, and ${count} more since ${secondText(millisOf(backups[0]?.dataAt))}`;
}

/** The newest of the points with the most volumes, because the last one may have been interrupted. */
const bestOf = (backups: readonly UnknownBackup[]): UnknownBackup | undefined =>
  [...Map.groupBy(backups, ({ pointId }) => pointId).values()]
    .toSorted((a, b) => a.length - b.length)
    .at(-1)?.[0];

export function unknownBackupProblems(view: View): Found[] {
  const all = undecidedBackups(view);
  if (all.length === 0) return [];
  const points = [...Map.groupBy(all, ({ stack, name }) => stack || name)]
    .flatMap(([subject, backups]) => {
      const point = subject === '' ? undefined : bestOf(backups);
      return point === undefined ? [] : { subject, point, backups };
    })
    .toSorted((a, b) => (a.subject < b.subject ? -1 : 1));
  const named = points.slice(0, NAMED_MAX);
  const state = all.findLast(({ name }) => name === '');
  const parts = [
    ...named.map(
      ({ subject, point, backups }) => `${subject} (${textOf(point)}${othersText(backups)})`,
    ),
    ...(points.length > named.length ? [`${points.length - named.length} more`] : []),
    ...(state === undefined ? [] : [`the cluster's state (${textOf(state)})`]),
  ];
  const take = named
    .map(({ subject, point }) => skeinCommand('backup', 'restore', subject, '--id', point.pointId))
    .join(' && ');
  const resume = skeinCommand('backup', 'resume');
  const how =
    take === ''
      ? `To take it, rebuild the cluster with "skein cluster restore --id ${state?.id}"`
      : `To take their data, run "${take}"`;
  const reason =
    `the cluster has no record of starting backups of ${parts.join(', ')}. A manager may have returned to a snapshot, ` +
    `so they may have newer data than the cluster. They do not expire. ${how}. To carry on without them, run "${resume}"`;
  const cluster = { kind: 'cluster', objectId: 'backups', name: 'cluster' } as const;
  return [{ code: 'unknown-backup', ...cluster, reason, command: take || resume }];
}
