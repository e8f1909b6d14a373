/**
 * The last step of the way back from a migration: a rollback that starts stopped services on restored data (CHG54).
 *
 * `earlier-value` and `downgrade` protect what the later releases have written. Once a restore has taken that away,
 * the earlier passwords and images are those that fit, and a refusal would only leave the services stopped.
 */
import { lacksWritesAt } from '../../../model/backups/volume-rewinds.ts';
import { specDataUses } from '../../../model/data/data.ts';
import type { Reports } from '../../../model/services/databases.ts';
import { isStopped } from '../../../model/stopped.ts';
import { millisOf } from '../../../model/time.ts';
import type { Service } from '../../../wire/gen/objects.ts';
import type { Release } from '../../../wire/gen/releases.ts';
import type { NamedVolume } from '../../../wire/gen/volumes.ts';
import { nameOf } from '../draft.ts';
import type { Plan } from '../steps.ts';

type Stack = {
  readonly services: readonly Service[];
  readonly volumes: readonly NamedVolume[];
  readonly reports: Reports;
  /** The releases that the rollback undoes. */
  readonly later: readonly Release[];
};

/** Whether the volume has been restored since all of these times, to data from before them. */
const lacksAll = ({ record }: NamedVolume, timesMs: readonly number[]): boolean =>
  record !== undefined && timesMs.every((ms) => lacksWritesAt(record, ms));

/** Whether the service has been stopped since the restore of all that it writes. */
function hasOnlyRestoredData({ spec, meta }: Service, { volumes, reports, later }: Stack): boolean {
  const times = [millisOf(meta.updatedAt), ...later.map(({ time }) => millisOf(time))];
  const isRestored = (volume: NamedVolume): boolean =>
    volume.record?.hasOnlySentFiles === true || lacksAll(volume, times);
  const written = specDataUses(spec, reports(spec)).filter(({ writes }) => writes);
  return (
    isStopped(spec) &&
    written.every(({ kind, name, scope }) => {
      const copies = volumes.filter((volume) => volume.name === name);
      const isShared = kind === 'volume' && scope === 'service';
      return isShared && copies.length > 0 && copies.every(isRestored);
    })
  );
}

/** An earlier value stays a warning, because another system may have revoked it. */
export function withoutDangersEndedByRestore(plan: Plan, stack: Stack): Plan {
  const { services, volumes, later } = stack;
  const byName = new Map(services.map((service) => [nameOf(service), service]));
  const times = later.map(({ time }) => millisOf(time));
  const isRestored = volumes.some(
    (volume) => volume.usedBy.some((name) => byName.has(name)) && lacksAll(volume, times),
  );
  const { dangers = [], warnings = [] } = plan;
  if (later.length === 0 || !isRestored || !dangers.some(({ code }) => code === 'started'))
    return plan;
  const ended = dangers.filter(({ code, service }) => {
    const current = byName.get(service);
    return code === 'downgrade' && current !== undefined && hasOnlyRestoredData(current, stack);
  });
  return {
    ...plan,
    warnings: warnings.filter((warning) => !ended.some(({ text }) => text === warning)),
    dangers: dangers.filter((each) => each.code !== 'earlier-value' && !ended.includes(each)),
  };
}
