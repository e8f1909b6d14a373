/** Reads a file of a container through the engine, which also works before the container starts. */
import { posix } from 'node:path';
import type Docker from 'dockerode';
import { bytesOf } from '../../../../shared/host/streams.ts';
import { call, callOptional } from '../../../../shared/host/docker/calls.ts';
import { firstTarEntry } from '../../../../shared/host/docker/tar.ts';
import type { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import { FatalError } from '../../../../shared/host/tasks/errors.ts';

const LINKS_MAX = 8;

/** Room for an archive's headers and padding. */
const OVERHEAD_BYTES = 16 * 1024;

/**
 * Follows symbolic links. Undefined if the path is missing or is not a regular file.
 * @throws FatalError if the file is larger than `bytesMax`
 */
export async function readContainerFile(
  container: Docker.Container,
  path: string,
  bytesMax: number,
  cancellation?: Cancellation,
): Promise<Buffer | undefined> {
  let current = path;
  for (let links = 0; links <= LINKS_MAX; links++) {
    const asked = { path: current };
    const stream = await callOptional(() => container.getArchive(asked), cancellation);
    if (stream === undefined) return undefined;
    const archive = await call(() => bytesOf(stream, bytesMax + OVERHEAD_BYTES), cancellation);
    if (archive.length > bytesMax + OVERHEAD_BYTES)
      throw new FatalError(`cannot read ${path}: it is larger than ${bytesMax} bytes`);
    const entry = await firstTarEntry(archive);
    if (entry?.kind !== 'link') return entry?.data;
    current = posix.resolve(posix.dirname(current), entry.target);
  }
  return undefined;
}
