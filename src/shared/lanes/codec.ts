/**
 * Encodes a lane's messages as msgpack with msgpackr's sequential records: each object shape is
 * described once and then referenced by one byte.
 *
 * Both ends stay in sync because they start empty, live as long as one lane, and process the same
 * bytes in the same order. After an encoding failure the encoder restarts, and flags that in its
 * next frame.
 *
 * Typed arrays, Map, Set, Date, bigint and `undefined` are preserved, and decoded values never
 * share memory with the frame. A few fixed shapes are cheap. Send a dictionary with arbitrary keys
 * as a Map or as pairs, because each new set of keys is another shape.
 */
import { Packr, RESET_BUFFER_MODE, Unpackr } from 'msgpackr';
import { LaneError } from './lane-error.ts';

/** Cached shapes, the most that one byte can name. Further shapes are described again. */
const SHAPES_MAX = 64;

/** The thread's shared packing buffer is released after a message larger than this. */
const KEPT_BYTES_MAX = 1 << 20;

function options(): ConstructorParameters<typeof Packr>[0] {
  return { sequential: true, moreTypes: true, copyBuffers: true, maxOwnStructures: SHAPES_MAX };
}

export class Encoder {
  #packr = new Packr(options());

  /**
   * @returns the encoded message, valid until the next call in this thread
   * @throws LaneError `NOT_ENCODABLE`; then call `restart` before the next message
   */
  encode(message: unknown): Uint8Array {
    try {
      const bytes = this.#packr.pack(message, RESET_BUFFER_MODE);
      if (bytes.length > KEPT_BYTES_MAX) this.#packr.useBuffer(Buffer.allocUnsafeSlow(65_536));
      return bytes;
    } catch (error) {
      throw new LaneError('NOT_ENCODABLE', `cannot encode a message: ${String(error)}`, {
        cause: error,
      });
    }
  }

  /** Forgets all shapes; the decoder must do so too before what follows. */
  restart(): void {
    this.#packr = new Packr(options());
  }
}

export class Decoder<Message> {
  #unpackr = new Unpackr(options());

  /**
   * Decodes the messages of one frame, in order. Their type is not checked, because both ends are
   * built from the same source.
   *
   * @throws LaneError `NOT_DECODABLE`; the lane is then unusable
   */
  decode(frame: Uint8Array): Message[] {
    try {
      return this.#unpackr.unpackMultiple(frame);
    } catch (error) {
      throw new LaneError('NOT_DECODABLE', `cannot decode a frame: ${String(error)}`, {
        cause: error,
      });
    }
  }

  restart(): void {
    this.#unpackr = new Unpackr(options());
  }
}
