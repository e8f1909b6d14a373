/** Keeps the sent files of all stacks within the managers' budget, by removing those of old releases (RLS100 to RLS103). */
import { isSuccessful, previousRelease } from '../../../shared/client/releases.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';
import { specReferences } from '../../../shared/model/services/spec-references.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import { Secret } from '../../../shared/wire/gen/objects.ts';
import { type Release, Room, type RoomRequest } from '../../../shared/wire/gen/releases.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { View } from '../../cluster/store/view.ts';
import { isSent, sentBudgetBytes } from './budget.ts';
import { specsBefore } from './checks.ts';
import type { ReleasesContext } from './context.ts';
import { historyOf } from './history.ts';
import { liveLock } from './locks.ts';
import { checkOf, releasesOf } from './stored.ts';
import { isOfPreview, isPreview } from '../previews/stored.ts';

const bytesOf = (secrets: readonly Secret[]): number =>
  secrets.reduce((sum, { spec }) => sum + spec.data.length, 0);

const idsOf = (release: Release | undefined): string[] =>
  release?.payloads.map(({ id }) => id) ?? [];

/** The IDs of what a stack needs to run, to undo its open deploy, and to roll back. */
function neededIds(view: View, history: readonly Release[]): string[] {
  const [newest] = history;
  const open = newest && checkOf(view, newest);
  const before = open === undefined ? [] : specsBefore(view, open).services;
  const releases = [
    newest,
    history.find(({ current }) => current),
    history.find(isSuccessful),
    history.find(({ number }) => number === newest?.restores),
    previousRelease(history),
  ];
  return [...releases.flatMap(idsOf), ...before.flatMap(specReferences).map(({ id }) => id)];
}

/** A stack's sent files that may be removed, in order: those of no release, and then the oldest release's. */
function removableOf(view: View, secrets: readonly Secret[], history: readonly Release[]) {
  const needed = new Set(neededIds(view, history));
  const isRunning = (id: string): boolean =>
    view.tasks.byReference('secret', id).some(({ state }) => state <= TaskState.RUNNING);
  const lastUse = new Map(
    history.toReversed().flatMap((release) => idsOf(release).map((id) => [id, release.number])),
  );
  const unused = secrets.filter(({ id }) => !needed.has(id) && !isRunning(id));
  return [...Map.groupBy(unused, ({ id }) => lastUse.get(id) ?? 0)]
    .toSorted(([a], [b]) => a - b)
    .map(([, group]) => group);
}

/** What must be removed for the request. The stack with the most removable bytes gives way first. */
function select(view: View, request: RoomRequest, nowMs: number, isNewPreview = false) {
  const ofPreviews = isNewPreview || isPreview(view, request.stack);
  const budgetBytes = sentBudgetBytes(view, ofPreviews);
  const sent = [...view.secrets.all()].filter(
    (secret) => isSent(secret.spec) && isOfPreview(view, secret) === ofPreviews,
  );
  let excess = bytesOf(sent) + request.addedBytes - budgetBytes;
  if (excess <= 0) return { room: Room.create({ budgetBytes }), removed: [] };
  const specs = [...view.services.all()].flatMap(({ spec, previousSpec }) => [spec, previousSpec]);
  const inSpecs = new Set(specs.flatMap(specReferences).map(({ id }) => id));
  const reused = new Set(request.usedIds);
  const isUsed = (secret: Secret): boolean =>
    inSpecs.has(secret.id) || (reused.has(secret.id) && stackOf(secret) === request.stack);
  const byStack = Map.groupBy(
    sent.filter((secret) => !isUsed(secret)),
    (secret) => stackOf(secret) ?? '',
  );
  const stacks = Array.from(byStack, ([stack, secrets]) => {
    const history = historyOf(view, stack, nowMs);
    return { stack, history, groups: removableOf(view, secrets, history) };
  });
  const removed: Secret[] = [];
  while (excess > 0) {
    const [largest] = stacks.toSorted(
      (a, b) => bytesOf(b.groups.flat()) - bytesOf(a.groups.flat()),
    );
    const group = largest?.groups.shift();
    if (group === undefined) break;
    removed.push(...group);
    excess -= bytesOf(group);
  }
  const gone = new Set(removed.map(({ id }) => id));
  const expiring = stacks
    .flatMap(({ history }) => history.toReversed())
    .filter((release) => !release.expired && idsOf(release).some((id) => gone.has(id)))
    .map(({ stack, number }) => ({ stack, number }));
  if (excess <= 0 || request.addedBytes === 0)
    return { room: Room.create({ budgetBytes, expiring }), removed };
  const refusal =
    `cannot store ${sizeText(request.addedBytes)} of new sent files: the smallest manager's memory limits the sent files ` +
    `of all ${ofPreviews ? 'previews' : 'stacks'} to ${sizeText(budgetBytes)}, and the running releases and their rollback targets leave too little of that; ` +
    `build the files into the image, or ${ofPreviews ? 'remove a preview' : 'give the managers more memory'}`;
  return { room: Room.create({ budgetBytes, refusal }), removed: [] };
}

/** @param isNewPreview the stack counts as a preview without a record, as in the dry run of its first deploy */
export const getRoom = (
  { store, env }: ReleasesContext,
  request: RoomRequest,
  isNewPreview = false,
): Room => store.view((view) => select(view, request, env.nowMs(), isNewPreview).room);

/** A removal's raft entry contains the secret. */
const REMOVED_BYTES_MAX = 512 * 1024;

export async function makeRoom(context: ReleasesContext, request: RoomRequest): Promise<Room> {
  const { store, env } = context;
  const room = getRoom(context, request);
  // Each transaction selects again, because another command may have begun to use a file.
  const removeSome = (): Promise<boolean> =>
    store.update((tx) => {
      let bytes = 0;
      for (const secret of select(tx, request, env.nowMs()).removed) {
        const stack = stackOf(secret) ?? '';
        // That stack's deploy or rollback may be about to use it. The next deploy removes it instead.
        if (stack !== request.stack && liveLock(tx, stack, env.nowMs()) !== undefined) continue;
        const { length } = Secret.encode(secret);
        if (bytes > 0 && bytes + length > REMOVED_BYTES_MAX) break;
        tx.secrets.remove(secret.id);
        bytes += length;
      }
      return bytes > 0;
    });
  while (await removeSome());
  return room;
}

/** After a release with new sent files: two deploys can take the same room. */
export async function makeRoomAfter(context: ReleasesContext, release: Release): Promise<void> {
  const { stack, number } = release;
  const hasAdded = context.store.view((view) => {
    const others = releasesOf(view, stack).filter((each) => each.release.number !== number);
    const known = new Set(others.flatMap((each) => idsOf(each.release)));
    return idsOf(release).some((id) => {
      const secret = known.has(id) ? undefined : view.secrets.get(id);
      return secret !== undefined && isSent(secret.spec);
    });
  });
  if (hasAdded) await makeRoom(context, { stack, addedBytes: 0, usedIds: [] });
}
