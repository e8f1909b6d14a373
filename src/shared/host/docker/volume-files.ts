/** What a worker reads from a volume's directory, where it can reach the engine's files. */
import { lstat, opendir, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { whyOf } from '../../kit/why.ts';
import {
  MARKER_FILE,
  memoryFileOf,
  parseMarker,
  type VolumeMarker,
} from '../../model/data/volume-marker.ts';
import { isOutOfReach } from '../files.ts';

/** A volume with more files and directories than this is not measured. */
const MEASURED_ENTRIES_MAX = 5000;

export const isFileError = (error: unknown): error is Error & { readonly code: unknown } =>
  error instanceof Error && 'code' in error;

/**
 * Undefined if there is none, or the directory is out of reach.
 * @throws Error if it cannot be read for another reason
 */
export const readMarker = (dataPath: string): Promise<VolumeMarker | undefined> =>
  markerIn(join(dirname(dataPath), MARKER_FILE));

/** The marker that this worker last wrote for a volume of this name. */
export const rememberedMarker = (
  markersDir: string,
  name: string,
): Promise<VolumeMarker | undefined> => markerIn(join(markersDir, memoryFileOf(name)));

async function markerIn(file: string): Promise<VolumeMarker | undefined> {
  try {
    return parseMarker(await readFile(file, 'utf8'));
  } catch (error) {
    if (isOutOfReach(error)) return undefined;
    throw new Error(`cannot read ${file}: ${whyOf(error)}`, { cause: error });
  }
}

/** The bytes that the files take on disk; undefined if there are too many, or they cannot be read. */
export async function measure(
  dataPath: string,
  entriesMax = MEASURED_ENTRIES_MAX,
): Promise<number | undefined> {
  let [entries, bytes] = [0, 0];
  const counted = new Set<bigint>();
  try {
    for await (const path of walk(dataPath)) {
      entries += 1;
      if (entries > entriesMax) return undefined;
      bytes += await diskBytes(path, counted);
    }
    return bytes;
  } catch (error) {
    if (isFileError(error)) return undefined;
    throw error;
  }
}

/** A running task may delete a file at any time. A file with hard links counts once. */
async function diskBytes(path: string, counted: Set<bigint>): Promise<number> {
  try {
    const { ino, blocks } = await lstat(path, { bigint: true });
    if (counted.has(ino)) return 0;
    counted.add(ino);
    return Number(blocks) * 512;
  } catch (error) {
    if (isFileError(error) && error.code === 'ENOENT') return 0;
    throw error;
  }
}

/** Does not follow symbolic links. */
export async function* walk(root: string): AsyncGenerator<string> {
  const directories = [root];
  for (const directory of directories) {
    for await (const entry of await opendir(directory)) {
      const path = join(directory, entry.name);
      if (entry.isDirectory()) directories.push(path);
      yield path;
    }
  }
}
