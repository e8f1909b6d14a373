/** A request and its response. The client and the backend both derive them from the request's ID. */
import { createCipheriv, hash } from 'node:crypto';
import type { Writable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { Random } from '../../../src/shared/kit/random.ts';

/** An HTTP/2 frame and a TLS record have 16 KiB, a window and a socket read 64 KiB, and the proxy's read 256 KiB. */
const BOUNDARIES = [0, 16 << 10, 32 << 10, 64 << 10, 256 << 10];
/** Each occurs in one exchange of twelve. */
const EVENTS = ['slow reader', 'aborted upload', 'aborted download', 'cut response'] as const;

export type Body = { readonly bytes: Buffer; readonly headers: Readonly<Record<string, number>> };
export type Exchange = ReturnType<typeof exchangeOf>;

/** Unlike a request that fails visibly, this is never acceptable. */
export class Corruption extends Error {}

/** The status with which the backend reports a corrupt upload. */
export const CORRUPT_UPLOAD = 422;

/** @param maxBytes the largest boundary to use */
export function exchangeOf(id: string, maxBytes: number) {
  const random = new Random(BigInt(`0x${hash('sha256', id)}`));
  const keystream = createCipheriv('aes-256-ctr', hash('sha256', id, 'buffer'), Buffer.alloc(16));
  const boundaries = BOUNDARIES.filter((bytes) => bytes <= maxBytes);
  const bodyOf = (minBytes: number): Body => {
    const boundary = boundaries[random.below(boundaries.length)] ?? 0;
    const size =
      random.below(2) === 0 ? boundary - 2 + random.below(5) : random.below(boundary + 200);
    const length = Math.max(size, minBytes);
    return {
      bytes: keystream.update(Buffer.alloc(length)),
      headers: random.below(2) === 0 ? { 'content-length': length } : {},
    };
  };
  const event = EVENTS[random.below(12)];
  // A body that is interrupted needs two halves.
  const minBytes = event === undefined ? 0 : 2;
  const hasUpload = event === 'aborted upload' || random.below(3) > 0;
  const upload = hasUpload ? bodyOf(minBytes) : undefined;
  const url = `/bytes?id=${id}&max=${maxBytes}`;
  return { url, event, upload, download: bodyOf(minBytes), random };
}

export const firstHalf = (bytes: Buffer): Buffer => bytes.subarray(0, bytes.length >> 1);

/** Pauses between the pieces, so that exchanges overlap and are in progress when something changes. */
export async function writeInPieces(to: Writable, bytes: Buffer, random: Random): Promise<void> {
  for (let at = 0; at < bytes.length && !to.destroyed;) {
    const end = random.below(2) === 0 ? bytes.length : at + 1 + random.below(bytes.length - at);
    to.write(bytes.subarray(at, end));
    at = end;
    if (at < bytes.length) await sleep(random.below(200));
  }
}

/**
 * Compares each chunk as it arrives, which covers the prefix of an interrupted body.
 *
 * @param chunks must throw unless the body was presented as complete
 * @throws Corruption
 */
export async function verify(chunks: AsyncIterable<Buffer>, expected: Buffer): Promise<void> {
  let at = 0;
  for await (const chunk of chunks) {
    const wanted = expected.subarray(at, at + chunk.length);
    if (!chunk.equals(wanted)) {
      const index = chunk.findIndex((byte, offset) => byte !== wanted[offset]);
      const found = chunk.toString('hex', index, index + 16);
      throw new Corruption(`wrong bytes at ${at + index} of ${expected.length}: ${found}`);
    }
    at += chunk.length;
  }
  if (at < expected.length)
    throw new Corruption(`${at} of ${expected.length} bytes were presented as complete`);
}
