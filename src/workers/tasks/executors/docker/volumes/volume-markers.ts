/**
 * The marker beside a volume's data, and this worker's memory of the markers that it has written. With
 * both it notices a volume that was deleted and then created again, empty, by something else (VAPI15).
 */
import { randomUUID } from 'node:crypto';
import { mkdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isOutOfReach, readText, writeFileAtomic } from '../../../../../shared/host/files.ts';
import { codeOf } from '../../../../../shared/kit/why.ts';
import {
  MARKER_FILE,
  markerText,
  memoryFileOf,
  parseMarker,
  type VolumeMarker,
} from '../../../../../shared/model/data/volume-marker.ts';
import type { ExecutorLog } from '../../../../../shared/host/tasks/output.ts';

const isUnusable = (error: unknown): boolean => isOutOfReach(error) || codeOf(error) === 'EROFS';

async function read(path: string): Promise<VolumeMarker | undefined> {
  const text = await readText(path);
  return text === undefined ? undefined : parseMarker(text);
}

/** Undefined if this user may not look. */
export async function exists(path: string): Promise<boolean | undefined> {
  try {
    await stat(path);
    return true;
  } catch (error) {
    if (!isUnusable(error)) throw error;
    return codeOf(error) === 'ENOENT' ? false : undefined;
  }
}

/** Several threads and workers may write the same file at once. */
const write = (path: string, marker: VolumeMarker): Promise<void> =>
  writeFileAtomic(path, markerText(marker), { mode: 0o644, uniqueSuffix: `.${randomUUID()}` });

/** A higher epoch means that the cluster's state was restored from an older backup. */
const covers = (found: VolumeMarker | undefined, wanted: VolumeMarker): boolean =>
  found?.record === wanted.record && found.epoch >= wanted.epoch;

/** When a restore, move or failover last replaced the volume's data, by this host's clock; 0 if none has. */
export async function replacedAtMs(dataPath: string): Promise<number> {
  const file = join(dirname(dataPath), MARKER_FILE);
  return ((await read(file))?.epoch ?? 1) > 1 ? (await stat(file)).mtimeMs : 0;
}

export type MarkedVolume = {
  readonly name: string;
  /** Its `_data` directory. */
  readonly path: string;
  readonly marker: VolumeMarker;
};

export class VolumeMarkers {
  readonly #directory: string;
  readonly #log: ExecutorLog;

  /** @param directory where the worker remembers its markers, one file for each volume name */
  constructor(directory: string, log: ExecutorLog) {
    this.#directory = directory;
    this.#log = log;
  }

  /** Whether a task has started on this record's data here, or a move has brought it. */
  async hasMarked(name: string, { record }: VolumeMarker): Promise<boolean> {
    return (await read(this.#memoryOf(name)))?.record === record;
  }

  /** Whether the volume's directory was deleted behind the engine's back, rather than being out of reach. */
  async isDeleted(name: string, path: string): Promise<boolean> {
    if ((await exists(path)) !== false) return false;
    const wasReached = (await read(this.#memoryOf(name))) !== undefined;
    return (await exists(join(path, wasReached ? '../..' : '..'))) === true;
  }

  /** Whether this worker marked the volume before, and that marker is gone. */
  async isReplaced({ name, path, marker }: MarkedVolume): Promise<boolean> {
    if (!covers(await read(this.#memoryOf(name)), marker)) return false;
    try {
      await stat(path);
      return !covers(await read(join(dirname(path), MARKER_FILE)), marker);
    } catch (error) {
      if (isUnusable(error)) return false;
      throw error;
    }
  }

  /** The marker is durable before it is remembered, so a crash never makes an intact volume look replaced. */
  async mark({ name, path, marker }: MarkedVolume): Promise<void> {
    try {
      await stat(path);
      const file = join(dirname(path), MARKER_FILE);
      if (!covers(await read(file), marker)) await write(file, marker);
      if (covers(await read(this.#memoryOf(name)), marker)) return;
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      await write(this.#memoryOf(name), marker);
    } catch (error) {
      if (isUnusable(error)) return;
      // A full disk must not keep a task from starting on its own data.
      this.#log.warn({ volume: name, error: String(error) }, 'cannot write the marker of a volume');
    }
  }

  #memoryOf(name: string): string {
    return join(this.#directory, memoryFileOf(name));
  }
}
