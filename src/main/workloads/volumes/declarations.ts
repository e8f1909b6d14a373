/** What a stack's deploys have said about its volumes. It is stored, because the services may be gone when it matters (VAPI75). */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { isSentDirectory, mayReceiveFiles } from '../../../shared/model/data/sent-archives.ts';
import { localVolumesOf } from '../../../shared/model/data/volumes.ts';
import { isRun } from '../../../shared/model/services/runs.ts';
import { declaringStackOf, stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { VolumeDeclaration } from '../../../shared/wire/gen/volume_records.ts';
import { RecordKind, type Stored } from '../../cluster/store/record-kind.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { mountsOf, type ServiceMount } from './mounts.ts';
import { volumeRecords } from './stored.ts';

/** At most one for a name and a stack. */
export const volumeDeclarations = new RecordKind(
  'volume-declaration',
  VolumeDeclaration,
  ({ name }) => name,
);

const storedOf = (view: View, stack: string, name: string): Stored<VolumeDeclaration> | undefined =>
  volumeDeclarations.find(view, name).find(({ value }) => value.stack === stack);

/** The mounts of kept anonymous volumes are not declared either, but the spec does not name them. */
const isExternal = ({ service, mount }: ServiceMount): boolean =>
  declaringStackOf(mount) === undefined &&
  localVolumesOf(service.spec.task).some(({ source }) => source === mount.source);

/** @param mounts of this volume by the stack's services, which an earlier version or a Docker Engine may have deployed */
export function declarationOf(
  view: View,
  stack: string,
  name: string,
  mounts: readonly ServiceMount[] = [],
): VolumeDeclaration {
  const stored = storedOf(view, stack, name)?.value;
  const records = volumeRecords.find(view, name).map(({ value }) => value);
  return {
    name,
    stack,
    isExternal:
      stored?.isExternal === true ||
      records.some((record) => record.isExternal) ||
      mounts.some(isExternal),
    isSentDirectory:
      stored?.isSentDirectory === true ||
      // Every restored record has this flag, whatever its volume is.
      (records.some((record) => record.receivesFiles) && mayReceiveFiles(name, stack)) ||
      mounts.some(({ mount }) => isSentDirectory(mount)),
  };
}

function declare(tx: Transaction, next: VolumeDeclaration, newId: () => string): void {
  const { stack, name } = next;
  const records = volumeRecords.find(tx, name);
  const own = records.filter(({ value }) => [stack, ''].includes(value.stack));
  if (own.length === 0 && records.length > 0) return;
  for (const { id, value } of own)
    if (value.isExternal !== next.isExternal)
      volumeRecords.update(tx, id, { ...value, isExternal: next.isExternal });
  const stored = storedOf(tx, stack, name);
  if (stored !== undefined) {
    if (!deepEqual(stored.value, next)) volumeDeclarations.update(tx, stored.id, next);
  } else if (next.isExternal || next.isSentDirectory) volumeDeclarations.create(tx, newId(), next);
}

type ServiceChange = {
  readonly before?: Service;
  readonly after?: Service;
  /** A rollback or an undo, which does not take back that the file has declared a volume external. */
  readonly goesBack?: boolean;
};

/** Call it whenever a service is created, updated or removed. */
export function noteDeclarations(
  tx: Transaction,
  { before, after, goesBack = false }: ServiceChange,
  newId: () => string,
): void {
  const service = after ?? before;
  const stack = service && !isRun(service.spec.annotations) ? stackOf(service) : undefined;
  if (stack === undefined) return;
  const byName = (each: Service | undefined) =>
    Map.groupBy(each === undefined ? [] : mountsOf(tx, each), ({ name }) => name);
  const earlier = byName(before);
  // An earlier version or a Docker Engine stored nothing when it deployed this spec.
  for (const [name, mounts] of earlier)
    if (storedOf(tx, stack, name) === undefined)
      declare(tx, declarationOf(tx, stack, name, mounts), newId);
  for (const [name, mounts] of byName(after)) {
    const known = declarationOf(tx, stack, name, mounts);
    const wasOwn = earlier.get(name)?.some(isExternal) === false;
    const becomesOwn = !goesBack && !wasOwn && !mounts.some(isExternal);
    declare(tx, { ...known, isExternal: known.isExternal && !becomesOwn }, newId);
  }
}

export function dropDeclarations(tx: Transaction, name: string): void {
  for (const { id } of volumeDeclarations.find(tx, name)) volumeDeclarations.remove(tx, id);
}

/** @param kept the stack's volumes that still exist */
export function dropDeclarationsOf(
  tx: Transaction,
  stack: string,
  kept: ReadonlySet<string>,
): void {
  for (const { id, value } of volumeDeclarations.all(tx))
    if (value.stack === stack && !kept.has(value.name)) volumeDeclarations.remove(tx, id);
}
