/**
 * The way back from a migration: a rollback of services that were stopped and then restored (CHG54).
 *
 * `downgrade` protects what the current image has written. Once a restore has taken that away, the earlier image is the
 * one that fits. Other dangers outlast the restore: an earlier password may have been revoked or changed elsewhere.
 */
import { lacksWritesAt } from '../../model/backups/volume-rewinds.ts';
import { specDataUses } from '../../model/data/data.ts';
import type { Reports } from '../../model/services/databases.ts';
import { isStopped } from '../../model/stopped.ts';
import { millisOf } from '../../model/time.ts';
import type { Service } from '../../wire/gen/objects.ts';
import type { Release, WayBack } from '../../wire/gen/releases.ts';
import type { VolumeRecord } from '../../wire/gen/volume_records.ts';
import type { NamedVolume } from '../../wire/gen/volumes.ts';

type Stack = {
  /** The releases that the rollback undoes. */
  readonly later: readonly Release[];
  readonly volumes: readonly NamedVolume[];
  readonly reports: Reports;
  /** A stop and a restore that have yet to happen. */
  readonly wayBack?: WayBack | undefined;
};

/** Whether the service was stopped, and all that it writes was then restored to before the later releases. */
export function isRestored(
  { spec, meta }: Service,
  { later, volumes, reports, wayBack }: Stack,
): boolean {
  if (later.length === 0 || !(isStopped(spec) || wayBack?.stop.includes(spec.annotations.name)))
    return false;
  const times = [meta.updatedAt, ...later.map(({ time }) => time)].map(millisOf);
  const isEarlier = (record: VolumeRecord): boolean =>
    wayBack === undefined
      ? times.every((timeMs) => lacksWritesAt(record, timeMs))
      : !wayBack.lacking.includes(record.name);
  const isRestoredVolume = (name: string): boolean => {
    const copies = volumes.filter((volume) => volume.name === name);
    return (
      copies.length > 0 &&
      copies.every(({ record }) => record && (record.hasOnlySentFiles || isEarlier(record)))
    );
  };
  return specDataUses(spec, reports(spec)).every(
    ({ name, scope, writes }) => !writes || (scope === 'service' && isRestoredVolume(name)),
  );
}
