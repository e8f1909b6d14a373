/**
 * Docker accepts an empty input, and an archive that ends between two entries. A command that fails before the pipe
 * leaves either (ACC10).
 */
import { ClientError } from '../../../../shared/client/errors.ts';

const BLOCK_BYTES = 512;
/** Links, devices, directories and pipes have no content, whatever their size. */
const WITHOUT_CONTENT = /[1-6]/;

/** Undefined for the end marker, and for what only Docker can read, such as a compressed archive. */
function contentBytesAfter(header: Buffer): number | undefined {
  const size = Number.parseInt(header.toString('latin1', 124, 136), 8);
  if (header.toString('latin1', 257, 262) !== 'ustar' || !(size >= 0)) return undefined;
  if (WITHOUT_CONTENT.test(header.toString('latin1', 156, 157))) return 0;
  return Math.ceil(size / BLOCK_BYTES) * BLOCK_BYTES;
}

/** Passes a tar archive on unchanged. @throws ClientError if it is empty or lacks its end marker */
export async function* wholeArchive(
  archive: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void> {
  const header = Buffer.alloc(BLOCK_BYTES);
  let headerAt: number | undefined = 0;
  let end = 0;
  for await (const chunk of archive) {
    const start = end;
    end += chunk.length;
    while (headerAt !== undefined && headerAt < end) {
      const from = Math.max(headerAt, start);
      const contentAt: number = headerAt + BLOCK_BYTES;
      header.set(chunk.subarray(from - start, contentAt - start), from - headerAt);
      if (contentAt > end) break;
      const bytes = contentBytesAfter(header);
      headerAt = bytes === undefined ? undefined : contentAt + bytes;
    }
    yield chunk;
  }
  if (end === 0) throw new ClientError('refused', 'the archive is empty');
  if (headerAt !== undefined && headerAt > 0)
    throw new ClientError('refused', 'the archive is cut off, so the copy is incomplete');
}
