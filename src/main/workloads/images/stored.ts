/** The records of stored images, and which services use them. */
import type { Blob } from '../../../shared/lanes/images.ts';
import { parseImageReference } from '../../../shared/model/images/image-reference.ts';
import {
  IMAGE_STORE,
  parseStoredImage,
  storedImageOf,
  storedImageReference,
} from '../../../shared/model/images/stored-images.ts';
import { hasEnded } from '../../../shared/model/states.ts';
import { ImageRecord } from '../../../shared/wire/gen/images.ts';
import type { Task } from '../../../shared/wire/gen/objects.ts';
import type { TaskSpec } from '../../../shared/wire/gen/specs.ts';
import { RecordKind } from '../../cluster/store/record-kind.ts';
import type { View } from '../../cluster/store/view.ts';
import { RELEASE } from '../releases/stored.ts';

export const IMAGES = new RecordKind('image', ImageRecord, ({ digest }) => digest);

export const imageRecords = (view: View): ImageRecord[] =>
  IMAGES.all(view).map(({ value }) => value);

export const hasImage = (view: View, digest: string): boolean =>
  IMAGES.find(view, digest).length > 0;

/** The configs and layers of these images, each once. */
export function blobsOf(records: readonly Pick<ImageRecord, 'platforms'>[]): Blob[] {
  const all = records
    .flatMap(({ platforms }) => platforms)
    .flatMap(({ config, layers }) => (config === undefined ? layers : [config, ...layers]));
  return [...new Map(all.map((blob) => [blob.digest, blob])).values()];
}

export const digestsOf = (blobs: readonly Blob[]): string[] => blobs.map(({ digest }) => digest);

/** By image digest, the names of the services whose spec, previous spec, releases or live tasks name it. */
export function imageUsers(view: View): ReadonlyMap<string, ReadonlySet<string>> {
  const users = new Map<string, Set<string>>();
  const seen = new Set<TaskSpec>();
  const note = (spec: TaskSpec | undefined, service: string): void => {
    const digest = spec && storedImageOf(spec)?.digest;
    if (digest !== undefined) users.getOrInsertComputed(digest, () => new Set()).add(service);
  };
  for (const { spec, previousSpec } of view.services.all()) {
    note(spec.task, spec.annotations.name);
    note(previousSpec?.task, spec.annotations.name);
  }
  for (const { name, image } of RELEASE.all(view).flatMap(({ release }) => release.services)) {
    const digest = parseStoredImage(image)?.digest;
    if (digest !== undefined) users.getOrInsertComputed(digest, () => new Set()).add(name);
  }
  for (const row of view.tasks.all()) {
    const shared = hasEnded(row) ? undefined : row.shared();
    if (shared === undefined || seen.has(shared.spec)) continue;
    seen.add(shared.spec);
    note(shared.spec, shared.serviceAnnotations.name);
  }
  return users;
}

/** The stored images of a node's live tasks, and of the `coming` ones. */
export function imagesOfNode(
  view: View,
  nodeId: string,
  coming: readonly Task[] = [],
): ImageRecord[] {
  const rows = view.tasks.byNode(nodeId).filter((row) => !hasEnded(row));
  const specs = new Set([...rows.map((row) => row.shared()), ...coming].map(({ spec }) => spec));
  const digests = new Set([...specs].flatMap((spec) => storedImageOf(spec)?.digest ?? []));
  return [...digests].flatMap((digest) => IMAGES.find(view, digest)[0]?.value ?? []);
}

/** Adds the digest to `127.0.0.1:7949/NAME[:TAG]`. Undefined if no stored image has that name and tag. */
export function pinStoredImage(view: View, reference: string): string | undefined {
  if (parseStoredImage(reference) !== undefined) return reference;
  const parsed = parseImageReference(reference);
  if (parsed?.domain !== IMAGE_STORE.domain) return undefined;
  const tag = parsed.tag || 'latest';
  const record = imageRecords(view).find(
    ({ name, tags }) => name === parsed.path && tags.includes(tag),
  );
  return record && storedImageReference({ ...record, tag });
}
