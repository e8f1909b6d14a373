/** gRPC framing: each message is prefixed with one byte of flags and four of length. */
import { freeBuffer } from '../../../shared/kit/free-buffer.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';

const HEAD_BYTES = 5;

/** The message in its frame. */
export function frame(message: Uint8Array): Buffer {
  const framed = Buffer.allocUnsafe(HEAD_BYTES + message.length);
  framed[0] = 0;
  framed.writeUInt32BE(message.length, 1);
  framed.set(message, HEAD_BYTES);
  return framed;
}

/** Frees a message of `FrameReader`, unless it shares its buffer with another. */
export function freeMessage({ buffer, byteOffset, length }: Uint8Array): void {
  if (byteOffset === HEAD_BYTES) freeBuffer(new Uint8Array(buffer, 0, HEAD_BYTES + length));
}

/** Splits a byte stream into messages, regardless of chunk boundaries. */
export class FrameReader {
  /** The bytes of an incomplete frame, including its header. */
  #parts: Buffer[] = [];
  #bytes = 0;
  /** Bytes needed to continue: a header, or a whole frame. */
  #wanted = HEAD_BYTES;
  readonly #bytesMax: number;

  /** `bytesMax` limits the size of one message. */
  constructor(bytesMax = Infinity) {
    this.#bytesMax = bytesMax;
  }

  /**
   * The messages that `chunk` completes, as views that are valid while the caller handles them.
   *
   * @throws RpcError Internal for a compressed message; ResourceExhausted for one that is too
   * large.
   */
  push(chunk: Buffer): readonly Buffer[] {
    if (this.#bytes + chunk.length < this.#wanted) {
      this.#keep(chunk);
      return [];
    }
    let rest = this.#bytes === 0 ? chunk : Buffer.concat([...this.#parts, chunk]);
    this.#parts = [];
    this.#bytes = 0;
    const messages: Buffer[] = [];
    for (;;) {
      this.#wanted = frameBytes(rest);
      if (this.#wanted - HEAD_BYTES > this.#bytesMax) {
        const text = `received a message of more than ${this.#bytesMax} bytes`;
        throw new RpcError(Code.RESOURCE_EXHAUSTED, text);
      }
      if (rest.length < this.#wanted) break;
      messages.push(rest.subarray(HEAD_BYTES, this.#wanted));
      rest = rest.subarray(this.#wanted);
    }
    if (rest.length > 0) this.#keep(rest);
    return messages;
  }

  /** Whether part of a message has arrived. */
  get partial(): boolean {
    return this.#bytes > 0;
  }

  #keep(chunk: Buffer): void {
    this.#parts.push(chunk);
    this.#bytes += chunk.length;
  }
}

/** The size of the frame at the start of `bytes`, or of a header if that is incomplete. */
function frameBytes(bytes: Buffer): number {
  if (bytes.length < HEAD_BYTES) return HEAD_BYTES;
  if (bytes[0] !== 0) throw new RpcError(Code.INTERNAL, 'received a compressed message');
  return HEAD_BYTES + bytes.readUInt32BE(1);
}
