/** Which stacks have restore points in a repository, so that the listing of another stack need not open it (BAK82). */
import type { Snapshot } from '../../../../shared/restic/repository.ts';
import { RemovedRepositories } from '../../../../shared/wire/gen/backups.ts';
import { RecordKind } from '../../../cluster/store/record-kind.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import { volumeRecords } from '../stored.ts';
import { isOwnSnapshot, isReadOnly } from './hold.ts';
import { CLUSTER_TAG } from './core/claims.ts';
import { existingTarget } from './stored.ts';
import { backupOf } from './tags.ts';
import { type Place, unknownIn, type Writer } from './unknown.ts';
import { backupStateOf } from '../backup-state.ts';

/** For each target. Any others are opened. */
const REMOVED_MAX = 5000;

/** One record for each target, because there are ever more removed volumes. */
export const removedRepositories = new RecordKind(
  'removed-repositories',
  RemovedRepositories,
  () => '',
);

const idOf = (view: View, { target }: Place): string =>
  `removed-${existingTarget(view, target).target.id}`;

const storedIn = (view: View, place: Place) =>
  removedRepositories.get(view, idOf(view, place))?.value.repositories;

/** Undefined unless the repository was read after its volume's removal. It gets no more backups. */
export const storedStacksOf = (view: View, place: Place): readonly string[] | undefined =>
  storedIn(view, place)?.find(({ recordId }) => recordId === place.recordId)?.stacks;

/** Earlier versions added points without a note, so what is known about an existing volume lasts only for one term. */
export class RepositoryStacks {
  /** By the ID of the target's record and the volume's. */
  readonly #read = new Map<string, readonly string[]>();
  /** By the ID of the volume's record. */
  readonly #started = new Map<string, Set<string>>();

  noteStart(recordId: string, stack: string): void {
    this.#started.getOrInsert(recordId, new Set()).add(stack);
  }

  /**
   * @param snapshots all that the repository has
   * @param isBusy whether a backup of the volume may be running
   */
  async noteContents(
    { store, clusterId }: Writer,
    place: Place,
    snapshots: readonly Snapshot[],
    isBusy: boolean,
  ): Promise<void> {
    const { recordId } = place;
    if (!store.view((view) => isOnlyWriter(view, clusterId, place, snapshots))) return;
    const known = { ...place, isIncomplete: false };
    const stacks = [...new Set(snapshots.map((each) => backupOf(each, known).point?.stack ?? ''))];
    this.#read.set(store.view((view) => idOf(view, place)) + recordId, stacks);
    const isRemoved = store.view((view) => volumeRecords.get(view, recordId) === undefined);
    if (isRemoved && !isBusy) await storeStacks(store, place, stacks);
  }

  /** False if that is not known. */
  lacks(view: View, place: Place, stack: string): boolean {
    const { recordId } = place;
    const stacks = this.#read.get(idOf(view, place) + recordId) ?? storedStacksOf(view, place);
    return stacks?.includes(stack) === false && this.#started.get(recordId)?.has(stack) !== true;
  }
}

/** Another cluster, or another copy of this one, may add points of any stack. */
function isOnlyWriter(
  view: View,
  clusterId: string,
  place: Place,
  snapshots: readonly Snapshot[],
): boolean {
  const target = existingTarget(view, place.target);
  const isOfCluster =
    backupStateOf(view, place.recordId) !== undefined ||
    snapshots.some(({ tags }) => tags.includes(CLUSTER_TAG + clusterId));
  return (
    isOfCluster &&
    snapshots.length > 0 &&
    !isReadOnly(view, target) &&
    unknownIn(view, place).size === 0 &&
    snapshots.every((each) => isOwnSnapshot(view, target, each))
  );
}

async function storeStacks(store: Store, place: Place, stacks: readonly string[]): Promise<void> {
  await store.update((tx) => {
    const old = storedIn(tx, place);
    if (storedStacksOf(tx, place) !== undefined || (old?.length ?? 0) >= REMOVED_MAX) return;
    const value = { repositories: [...(old ?? []), { recordId: place.recordId, stacks }] };
    if (old === undefined) removedRepositories.create(tx, idOf(tx, place), value);
    else removedRepositories.update(tx, idOf(tx, place), value);
  });
}
