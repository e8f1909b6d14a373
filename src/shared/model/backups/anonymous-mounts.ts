/** An anonymous volume has a random name, so its service, slot and path say whose data its backup is (ANON13). */
import type { VolumeBackup } from '../../wire/gen/backups.ts';
import type { AnonymousMount } from '../../wire/gen/volume_records.ts';
import type { Service } from '../../wire/gen/objects.ts';
import { claimantOfSlot, type DataUse, declaredTaskData } from '../data/data.ts';

/** Undefined for a named volume, for one that its slot had left, and for an older version's backup. */
export const backedUpMountOf = ({ name, point }: VolumeBackup): AnonymousMount | undefined =>
  point?.anonymousMounts.find(({ volume }) => volume === name);

export const isSameMount = (
  a: AnonymousMount | undefined,
  b: AnonymousMount | undefined,
): boolean =>
  a !== undefined && a.service === b?.service && a.slot === b.slot && a.target === b.target;

/** The data that the service now mounts in place of the anonymous volume. */
export const replacementOf = (
  { slot, target, volume }: AnonymousMount,
  service: Service | undefined,
): DataUse | undefined =>
  service &&
  declaredTaskData(claimantOfSlot(service, slot)).find(
    (use) => use.target === target && use.kind !== 'anonymous' && use.name !== volume,
  );
