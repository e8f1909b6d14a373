/** The order of captures that have no common pause (BAK32). */
import type { Service } from '../../wire/gen/objects.ts';
import type { VolumeBackupSettings, VolumeRecord } from '../../wire/gen/volume_records.ts';
import { needsOf } from '../depends-on.ts';

/** A row is written after its file, so dumps and the services that others depend on have the lowest ranks. */
export function captureRank(
  record: VolumeRecord | undefined,
  backup: VolumeBackupSettings | undefined,
  services: readonly Service[],
): number {
  if (backup !== undefined && backup.before.length > 0) return 0;
  if (backup?.noPause === true) return 3;
  const needed = new Set(
    services.flatMap(({ spec }) => needsOf(spec.annotations.labels)).map(({ name }) => name),
  );
  return record?.users.some(({ service }) => needed.has(service)) === true ? 1 : 2;
}
