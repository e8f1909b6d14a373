/**
 * The last step of the way back from a migration: a rollback of a stack that was stopped and then restored (CHG54).
 *
 * `earlier-value` and `downgrade` protect what the later releases have written. Once a restore has taken that away,
 * the earlier passwords and images are those that fit, and a refusal would only leave the services stopped.
 */
import { lacksWritesAt } from '../../model/backups/volume-rewinds.ts';
import { specDataUses } from '../../model/data/data.ts';
import type { Reports } from '../../model/services/databases.ts';
import { isStopped } from '../../model/stopped.ts';
import { millisOf } from '../../model/time.ts';
import type { Service } from '../../wire/gen/objects.ts';
import type { Release } from '../../wire/gen/releases.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import type { NamedVolume } from '../../wire/gen/volumes.ts';

type Stack = {
  readonly services: readonly Service[];
  /** The services of the release that the rollback returns to. */
  readonly earlier: readonly ServiceSpec[];
  /** The releases that it undoes. */
  readonly later: readonly Release[];
  readonly volumes: readonly NamedVolume[];
  readonly reports: Reports;
};

export type Restore = {
  /** Whether the restored data is from before this time, and the restore came after it. */
  readonly hasUndone: (timeMs: number) => boolean;
  /** Whether this service is stopped, and all that it writes was restored. */
  readonly covers: (service: string) => boolean;
};

/**
 * Undefined unless the earlier release's volumes with backups have all been restored since the last service was
 * stopped, to data from before the later releases.
 */
export function restoreOf(stack: Stack): Restore | undefined {
  const { services, earlier, later, volumes, reports } = stack;
  const writtenBy = (spec: ServiceSpec) =>
    specDataUses(spec, reports(spec)).filter(({ writes }) => writes);
  const names = new Set(earlier.flatMap(writtenBy).map(({ name }) => name));
  const backedUp = volumes.filter(
    ({ name, backupAt, record }) =>
      names.has(name) && backupAt !== undefined && !record?.hasOnlySentFiles,
  );
  const stopped = services.filter(({ spec }) => isStopped(spec));
  if (backedUp.length === 0 || stopped.length === 0 || later.length === 0) return undefined;
  const hasUndone = (timeMs: number): boolean =>
    backedUp.every(({ record }) => record !== undefined && lacksWritesAt(record, timeMs));
  const stoppedMs = Math.max(...stopped.map(({ meta }) => millisOf(meta.updatedAt)));
  if (!hasUndone(stoppedMs) || !later.every(({ time }) => hasUndone(millisOf(time))))
    return undefined;
  const isRestored = (name: string): boolean => {
    const copies = volumes.filter((volume) => volume.name === name);
    return (
      copies.length > 0 &&
      copies.every((copy) => backedUp.includes(copy) || copy.record?.hasOnlySentFiles)
    );
  };
  const covers = (service: string): boolean =>
    stopped.some(
      ({ spec }) =>
        spec.annotations.name === service &&
        writtenBy(spec).every(({ name, scope }) => scope === 'service' && isRestored(name)),
    );
  return { hasUndone, covers };
}
