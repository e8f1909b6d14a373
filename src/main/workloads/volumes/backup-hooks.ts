/** In which service's container the commands of a volume's backups run (BAK16). */
import { scopedName } from '../../../shared/model/stack-names.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import {
  hasHooks,
  hookCandidates,
  severalWritersText,
} from '../../../shared/model/backups/backup-hooks.ts';
import { failedPrecondition } from '../../../shared/rpc/refusals.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type {
  VolumeBackupSettings,
  VolumeRecord,
} from '../../../shared/wire/gen/volume_records.ts';
import type { Stored } from '../../cluster/store/record-kind.ts';
import type { View } from '../../cluster/store/view.ts';
import { backupStateOf } from './backup-state.ts';
import { type ServiceMount, serviceMounts } from './mounts.ts';
import { mountersOf } from './operations.ts';
import { volumeRecords } from './stored.ts';

export type HookService = {
  /** Empty if no service mounts the volume, or if there is a problem. */
  readonly service: string;
  readonly problem?: string;
  readonly isAmbiguous?: boolean;
  /** If it is ambiguous: the services, sorted by name. */
  readonly candidates?: readonly string[];
};

const nameOf = ({ service }: ServiceMount): string => service.spec.annotations.name;

/** A Compose file names a service without its stack. */
function named(mounts: readonly ServiceMount[], key: string): readonly string[] {
  if (mounts.some((each) => nameOf(each) === key)) return [key];
  const inStacks = mounts.filter(
    (each) => nameOf(each) === scopedName(stackOf(each.service) ?? '', key),
  );
  return [...new Set(inStacks.map(nameOf))];
}

export function hookServiceOf(
  view: View,
  volume: Stored<VolumeRecord>,
  { service: key }: VolumeBackupSettings,
  all = serviceMounts(view),
): HookService {
  const namesakes = all.get(volume.value.name) ?? [];
  const mounters = mountersOf(view, volume, namesakes);
  const mounts = namesakes.filter((each) => mounters.includes(nameOf(each)));
  const candidates =
    key === ''
      ? hookCandidates(mounts.map(({ service, mount }) => ({ spec: service.spec, mount })))
      : named(mounts, key);
  const [first, second] = candidates;
  if (first === undefined) {
    const problem = `its hooks are to run in service ${key}, which does not mount it`;
    return mounts.length === 0 ? { service: '' } : { service: '', problem };
  }
  if (second === undefined) return { service: first };
  const remembered = backupStateOf(view, volume.id)?.hookService ?? '';
  if (candidates.includes(remembered)) return { service: remembered };
  return { service: '', problem: severalWritersText(candidates), isAmbiguous: true, candidates };
}

const commandsOf = (backup: VolumeBackupSettings | undefined) =>
  backup && [backup.before, backup.after, backup.afterRestore, backup.service];

/** Other settings of a volume whose hooks are ambiguous already can still be changed. */
export function refuseAmbiguousHooks(
  view: View,
  name: string,
  previous: VolumeBackupSettings | undefined,
  next: VolumeBackupSettings | undefined,
): void {
  if (next === undefined || !hasHooks(next) || deepEqual(commandsOf(previous), commandsOf(next)))
    return;
  for (const volume of volumeRecords.all(view)) {
    if (![volume.value.name, volume.value.source].includes(name)) continue;
    const { isAmbiguous, problem } = hookServiceOf(view, volume, next);
    if (isAmbiguous === true) throw failedPrecondition(`cannot update volume ${name}: ${problem}`);
  }
}
