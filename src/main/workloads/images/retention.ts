/** Selects stored images for a command or the garbage collection, and removes them. */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { parseImageReference } from '../../../shared/model/images/image-reference.ts';
import {
  IMAGE_STORE,
  imageKeepOf,
  storedImageOf,
  storedImageReference,
} from '../../../shared/model/images/stored-images.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { imageComponent } from '../../../shared/spec/image-names.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { ImageRecord } from '../../../shared/wire/gen/images.ts';
import type { Store, Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { imageRecords, IMAGES, imageUsers } from './stored.ts';

/** Time to deploy an image after its push. */
const RECENT_MS = 60 * 60_000;
/** The first deploy of a service creates it only after all its other builds, which may be slow. */
const FIRST_DEPLOY_MS = 24 * 60 * 60_000;
/** Records per raft entry. */
const REMOVALS_MAX = 32;

export const referenceOf = (record: ImageRecord): string =>
  storedImageReference({ ...record, tag: record.tags.at(-1) ?? '' });

/** By name, and the newest first. */
export function inOrder(a: ImageRecord, b: ImageRecord): number {
  if (a.name !== b.name) return a.name < b.name ? -1 : 1;
  return millisOf(b.pushedAt) - millisOf(a.pushedAt) || (a.digest < b.digest ? -1 : 1);
}

/** The images that are neither recent nor among the `keep` newest of their name. They may still be in use. */
export function expired(
  records: readonly ImageRecord[],
  keep: number,
  nowMs: number,
): ImageRecord[] {
  return [...Map.groupBy(records.toSorted(inOrder), ({ name }) => name).values()]
    .flatMap((ofName) => ofName.slice(keep))
    .filter(({ pushedAt }) => nowMs - millisOf(pushedAt) >= RECENT_MS);
}

/** The images that a user's text names: see `RemoveImageRequest`. */
export function matching(records: readonly ImageRecord[], text: string): ImageRecord[] {
  const prefix = `${IMAGE_STORE.domain}/`;
  const wanted = parseImageReference(text.startsWith(prefix) ? text : `${prefix}${text}`);
  const named = records.filter(({ name, tags, digest }) => {
    if (name !== wanted?.path) return false;
    if (wanted.digest !== '') return digest === wanted.digest;
    return wanted.tag === '' || tags.includes(wanted.tag);
  });
  const [, hex] = /^(?:sha256:)?([\da-f]{12,64})$/.exec(text) ?? [];
  if (named.length > 0 || hex === undefined) return named;
  return records.filter(({ digest }) => digest.startsWith(`sha256:${hex}`));
}

function unused(view: View, records: readonly ImageRecord[]): ImageRecord[] {
  const users = records.length === 0 ? undefined : imageUsers(view);
  return records.filter(({ digest }) => users?.has(digest) !== true).toSorted(inOrder);
}

const isNamedAfter = (stack: string, name: string): boolean =>
  name.startsWith(`${imageComponent(stack)}/`);

/** The built images whose service is gone, or runs another name. Other stacks may still use them. */
function withoutService(view: View, records: readonly ImageRecord[]): ImageRecord[] {
  const current = new Set<string>();
  for (const service of view.services.all()) {
    const name = storedImageOf(service.spec.task)?.name ?? '';
    if (isNamedAfter(stackOf(service) ?? '', name)) current.add(name);
  }
  return records.filter(({ name, isBuilt }) => isBuilt && !current.has(name));
}

/** The names of the images that were built for the stack. */
export const builtImageNamesOf = (view: View, stack: string): ReadonlySet<string> =>
  new Set(
    imageRecords(view).flatMap(({ name, isBuilt }) =>
      isBuilt && isNamedAfter(stack, name) ? name : [],
    ),
  );

/** The unused images with the names of a stack's builds. They may have been pushed. */
export const unusedImagesOf = (view: View, stack: string): ImageRecord[] =>
  unused(
    view,
    imageRecords(view).filter(({ name }) => isNamedAfter(stack, name)),
  );

export const hasUnusedImages = (view: View): boolean => unused(view, imageRecords(view)).length > 0;

/** The unused images that have expired, or `all` of them. */
export function prunable(view: View, nowMs: number, all: boolean): ImageRecord[] {
  const records = imageRecords(view);
  const keep = imageKeepOf([...view.clusters.all()].at(0)?.spec);
  if (all) return unused(view, records);
  const abandoned = withoutService(view, records).filter(
    ({ pushedAt }) => nowMs - millisOf(pushedAt) >= FIRST_DEPLOY_MS,
  );
  return unused(view, [...new Set([...expired(records, keep, nowMs), ...abandoned])]);
}

/** Spares the images that were deployed or pushed again meanwhile. Returns the others. */
export async function removeUnused(
  store: Pick<Store, 'update'>,
  records: readonly ImageRecord[],
): Promise<ImageRecord[]> {
  const removed: ImageRecord[] = [];
  for (let at = 0; at < records.length; at += REMOVALS_MAX) {
    const batch = records.slice(at, at + REMOVALS_MAX);
    const removeBatch = (tx: Transaction): ImageRecord[] =>
      unused(tx, batch).filter((record) => {
        const stored = IMAGES.find(tx, record.digest).find(({ value }) => deepEqual(value, record));
        if (stored !== undefined) IMAGES.remove(tx, stored.id);
        return stored !== undefined;
      });
    removed.push(...(await store.update(removeBatch)));
  }
  return removed;
}
