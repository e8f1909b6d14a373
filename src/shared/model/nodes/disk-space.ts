/** When a node's disk is low or full, and how the node says so in the plugin list of its description. */
import { FACTS } from './facts.ts';
import type { Plugin } from './plugins.ts';

/** The limits are higher for a disk that was below them, so that a disk near a limit does not keep changing. */
export const isLow = (freeShare: number, wasLow: boolean): boolean =>
  freeShare < (wasLow ? 0.12 : 0.1);

/** Full means too little for a new container, so the limit does not grow with a large disk. */
export const isFull = (freeBytes: number, totalBytes: number, wasFull: boolean): boolean =>
  freeBytes < Math.min(64 << 20, totalBytes * 0.05) * (wasFull ? 2 : 1);

export const diskPlugin = (disk: { readonly kind: string; readonly full: boolean }): Plugin => ({
  type: FACTS.disk,
  name: `${disk.kind} ${disk.full ? 'full' : 'low'}`,
});

/** A new task needs space in the state directory as well as in Docker's data root. */
export const hasFullDisk = (plugins: readonly Plugin[] | undefined): boolean =>
  plugins?.some(({ type, name }) => type === FACTS.disk && name.endsWith(' full')) ?? false;

/** Without `--all`, Docker removes only images that have no tag, and those of tasks have one. */
export const FREE_SPACE_ADVICE =
  'enlarge the disk or free space on it: if Docker uses it, "docker image prune --all" on that host deletes the images that no container uses';

/** For a manager's state directory, if a stored image is unused. Without `--all`, nothing more is removed than has expired anyway. */
export const PRUNE_STORE_ADVICE = 'delete the unused stored images with "skein image prune --all"';
