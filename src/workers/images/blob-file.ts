/** Writes a blob's file, which exists only once it is complete, verified and synced. */
import { randomUUID } from 'node:crypto';
import { type FileHandle, statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import { writeFileAtomic } from '../../shared/host/files.ts';
import { type Blob, PARTIAL } from '../../shared/lanes/images.ts';
import { unpack } from './unpack.ts';
import { sizeText } from '../../shared/kit/size-text.ts';
import { errorWithCode } from '../../shared/kit/why.ts';

/** Syncing in steps keeps one large flush from delaying the raft log, which is usually on the same disk. */
const SYNC_BYTES = 8 * 2 ** 20;

/** Images never take the last of the disk: a manager stops when it cannot write its raft log. */
const RESERVE = { share: 0.05, bytesMax: 2 ** 30 } as const;

async function requireRoom(directory: string, bytes: number): Promise<void> {
  const { bavail, blocks, bsize } = await statfs(directory);
  const reserve = Math.min(RESERVE.bytesMax, RESERVE.share * blocks * bsize);
  if (bavail * bsize - bytes >= reserve) return;
  throw errorWithCode(
    'ENOSPC',
    `the disk is full (${sizeText(bavail * bsize, 'spaced')} free, and images leave ${sizeText(reserve, 'spaced')} for the cluster's state)`,
  );
}

async function* writing(
  source: AsyncIterable<Uint8Array>,
  file: FileHandle,
  directory: string,
): AsyncGenerator<Uint8Array> {
  let unsynced = 0;
  for await (const bytes of source) {
    await requireRoom(directory, bytes.length);
    await file.appendFile(bytes);
    unsynced += bytes.length;
    if (unsynced >= SYNC_BYTES) {
      await file.datasync();
      unsynced = 0;
    }
    yield bytes;
  }
}

export async function writeBlobFile(
  source: AsyncIterable<Uint8Array>,
  blob: Blob,
  path: string,
): Promise<void> {
  await writeFileAtomic(path, (file) => unpack(writing(source, file, dirname(path)), blob), {
    uniqueSuffix: `.${randomUUID()}${PARTIAL}`,
  });
}
