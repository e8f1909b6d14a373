/** What a user confirms before a failover, in the CLI and in the console. */
import {
  dataOfStack,
  mismatchSentences,
  newerBackupSentences,
  unusedCopySentences,
} from '../../model/data/failover-mismatch.ts';
import { undoWarning } from '../../model/data/volume-moves.ts';
import { referenceOf } from '../../model/data/volume-reference.ts';
import { isUnavailable } from '../../model/data/volume-status.ts';
import { withAllTitles } from '../../model/data/volume-titles.ts';
import { hostAgeMs, hostDate } from '../../model/host-time.ts';
import type { VolumeRecord } from '../../wire/gen/volume_records.ts';
import {
  type FailOverVolumeResponse,
  type NamedVolume,
  NamedVolumeStatus,
} from '../../wire/gen/volumes.ts';
import { agoText } from './age-text.ts';

/** @param plan the answer to a dry run */
export function failoverQuestion(
  volume: NamedVolume,
  all: readonly NamedVolume[],
  plan: FailOverVolumeResponse,
  nowMs: number,
): string {
  const warnings = [...copyWarnings(volume, all, plan), ...mismatchWarnings(volume, all, plan)];
  return withAllTitles([lossText(volume, plan, nowMs), ...warnings].join(' '), all);
}

/** The restores that the failover undoes, and the backups and copies that may lose less. */
function copyWarnings(
  { hostname }: NamedVolume,
  volumes: readonly NamedVolume[],
  { names, source, positions }: FailOverVolumeResponse,
): readonly string[] {
  const planned = volumes.filter((each) => each.hostname === hostname && names.includes(each.name));
  const points = Map.groupBy(planned, (each) => each.backupPoint?.id || each).values();
  // One restore keeps the parts of a point consistent, so each point gets one sentence.
  const backups = [...points].flatMap((parts) =>
    parts
      .flatMap(({ name, backupAt }) => {
        const others = parts.map((each) => each.name).filter((each) => each !== name);
        return newerBackupSentences(name, { backupAt, position: positions[name] }, others);
      })
      .slice(0, 1),
  );
  const records = planned.flatMap(({ record }) => record ?? []);
  return [
    ...records.map((record) => undoWarning(record, source?.nodeId)),
    ...backups,
    ...records.flatMap((record) =>
      unusedCopySentences(record, source?.nodeId, positions[record.name]),
    ),
  ]
    .filter((warning) => warning !== '')
    .map((warning) => `${warning}.`);
}

function mismatchWarnings(
  { record }: NamedVolume,
  all: readonly NamedVolume[],
  { names, uncopiedNames }: FailOverVolumeResponse,
): readonly string[] {
  if (record === undefined) return [];
  const planned = new Set([...names, ...uncopiedNames]);
  const isPlanned = ({ name, home }: VolumeRecord): boolean =>
    planned.has(name) && home?.nodeId === record.home?.nodeId;
  const alsoLost = dataOfStack(record.stack, all).filter(
    (other) => isUnavailable(other) && other.record !== undefined && !isPlanned(other.record),
  );
  const goesBack = (other: VolumeRecord): boolean =>
    isPlanned(other) || alsoLost.some((each) => each.record === other);
  return [
    ...alsoLost.map(
      (other) =>
        `Volume ${referenceOf(other, all)} of the same stack is unavailable too, and needs its own failover or restore, ` +
        'which may return it to a different time',
    ),
    ...mismatchSentences(record, all, goesBack),
  ].map((sentence) => `${sentence}.`);
}

function lossText(
  { hostname, status }: NamedVolume,
  plan: FailOverVolumeResponse,
  nowMs: number,
): string {
  const { names, source, dataAt, uncopiedNames } = plan;
  return [
    `Everything written to ${names.join(', ')} after ${hostDate(dataAt).toISOString()} (${agoText(hostAgeMs(dataAt, nowMs))}) ` +
      `will be lost: the tasks restart with the copy on node ${source?.hostname ?? ''}.`,
    ...(status === NamedVolumeStatus.NODE_DOWN
      ? [
          `If node ${hostname} is only cut off, its tasks keep writing until it reconnects; power it off first.`,
          'When it rejoins the cluster, its data is set aside. "skein volume ls" then says if that has later writes.',
        ]
      : []),
    ...uncopiedNames.map(
      (name) =>
        `Volume ${name} has no copy there, so the tasks wait until you restore or reset it.`,
    ),
    ...plan.lostMigrations.map(
      (job) =>
        `The copy began before job ${job} last completed, and may lack its changes. Deploy again afterwards, which runs it again.`,
    ),
    ...(plan.startProblem === ''
      ? []
      : [
          `The tasks would not start now: ${plan.startProblem}. Fix that first, or choose another node with --to.`,
        ]),
    ...(plan.unverified
      ? [
          'An older version of Skein made the copy and did not verify it, so its files may be damaged. Check the data after the failover, or restore a backup instead.',
        ]
      : []),
  ].join(' ');
}
