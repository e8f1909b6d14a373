/** Frees large temporary buffers at once. The garbage collector lets each thread gather 64 MiB of them and more. */

/** Smaller buffers are not worth it, and may be part of Node's shared pool. */
const FREED_BYTES_MIN = 128 * 1024;

/** Only for the sole owner of the bytes: every view of them is empty afterwards. A part of a larger buffer stays. */
export function freeBuffer({ buffer, byteLength }: Uint8Array): void {
  if (byteLength < FREED_BYTES_MIN || byteLength !== buffer.byteLength) return;
  if (buffer instanceof ArrayBuffer) buffer.transfer(0);
}
