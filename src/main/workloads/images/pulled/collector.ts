/** Removes images that were pulled for tasks, once the leader has said that no service needs them. */
import { pulledName } from '../../../../shared/spec/image-names.ts';
import type { PulledImage } from '../../../../shared/wire/gen/registries.ts';
import type { DiskUsage } from '../../../../shared/wire/gen/usage.ts';
import type { Log } from '../../../log.ts';
import { type Engine, inspectImage, listContainers, removeImage } from './engine.ts';
import { type LedgerEntry, markUsed, readLedger, removeFromLedger } from './ledger.ts';

const DISK_USED_MAX = 0.85;
/** Even on a full disk: a task may be about to use an image that it has just pulled. */
const UNUSED_MS_MIN = 5 * 60_000;

export type CollectorOptions = {
  readonly socketPath: string;
  /** Of the ledger. */
  readonly directory: string;
  readonly disks: () => Promise<readonly DiskUsage[]>;
  readonly log: Log;
};

export type Order = {
  readonly unneededIds: readonly string[];
  readonly unusedMs: number;
  readonly nowMs: number;
};

/** Drops the ledger entries of images that were removed externally. */
export async function pulledImages(
  { socketPath, directory }: CollectorOptions,
  signal: AbortSignal,
): Promise<PulledImage[]> {
  const images: PulledImage[] = [];
  for (const { id, references } of await readLedger(directory)) {
    const image = await inspectImage({ socketPath, signal }, id);
    if (image === undefined) {
      await removeFromLedger(directory, id);
      continue;
    }
    // A tag that was pulled may belong to a newer image by now.
    const digests = references.filter((reference) => reference.includes('@'));
    images.push({ id, names: [...new Set([...image.RepoTags, ...image.RepoDigests, ...digests])] });
  }
  return images;
}

const repositoryOf = (name: string): string => pulledName(name).replace(/@.*|:[^/:]*$/, '');

/** Resolves with whether the image is gone. One that has a tag that no task pulled is left alone. */
async function remove(engine: Engine, { id, references }: LedgerEntry): Promise<boolean> {
  const image = await inspectImage(engine, id);
  if (image === undefined) return true;
  const own = new Set(references.map(pulledName));
  const tags = image.RepoTags.filter((name) => !name.includes('@'));
  if (!tags.every((tag) => own.has(pulledName(tag)))) return false;
  const repositories = new Set(references.map(repositoryOf));
  const digests = image.RepoDigests.filter((name) => repositories.has(repositoryOf(name)));
  for (const name of [...tags, ...digests, id]) await removeImage(engine, name);
  return (await inspectImage(engine, id)) === undefined;
}

async function isDiskFull({ disks }: CollectorOptions): Promise<boolean> {
  const disk = (await disks()).find(({ kind }) => kind === 'docker');
  return disk !== undefined && 1 - disk.freeBytes / disk.totalBytes > DISK_USED_MAX;
}

/** Resolves with the IDs of the removed images. */
export async function collect(
  options: CollectorOptions,
  { unneededIds, unusedMs, nowMs }: Order,
  signal: AbortSignal,
): Promise<string[]> {
  const { socketPath, directory, log } = options;
  const engine = { socketPath, signal };
  const inUse = new Set((await listContainers(engine, 'all')).map(({ ImageID }) => ImageID));
  const unused = new Set(unneededIds).difference(inUse);
  const removed: string[] = [];
  for (const entry of await readLedger(directory)) {
    const { id, references, usedMs } = entry;
    if (!unused.has(id)) {
      await markUsed(directory, id, nowMs);
      continue;
    }
    const isOld = nowMs - usedMs >= unusedMs;
    if (!isOld && (nowMs - usedMs < UNUSED_MS_MIN || !(await isDiskFull(options)))) continue;
    const fields = { image: references[0], id };
    try {
      if (!(await remove(engine, entry))) continue;
    } catch (error) {
      signal.throwIfAborted();
      log.warn({ ...fields, error }, 'cannot remove an unused image');
      continue;
    }
    await removeFromLedger(directory, id);
    log.info(fields, `removed an unused image${isOld ? '' : ' to free disk space'}`);
    removed.push(id);
  }
  return removed;
}
