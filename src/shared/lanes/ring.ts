/**
 * A single-producer, single-consumer byte queue in a SharedArrayBuffer.
 *
 * Frames are length-prefixed and padded to eight bytes. `head` counts the bytes published and `tail`
 * the bytes consumed, both modulo 2^32 and on separate cache lines, so the threads never write the
 * same line. The producer copies a frame in and then advances `head`; the consumer copies it out
 * and then advances `tail`. Neither sees a partial frame or keeps a view of the shared memory. A
 * ring never waits: see bell.ts.
 */
import assert from 'node:assert/strict';

/** Two cache lines, because CPUs fetch 64-byte lines in pairs. */
const LINE_WORDS = 32;
const WORD_BYTES = 4;
/** Also the size of a prefix. Shared memory is copied byte by byte unless both sides are aligned alike. */
export const ALIGN_BYTES = 8;

const HEAD = 0;
const STALLS = 1;
const TAIL = LINE_WORDS;
const HEADER_WORDS = 2 * LINE_WORDS;

const LENGTH_BITS = 28;
const LENGTH_MASK = (1 << LENGTH_BITS) - 1;

/** Largest capacity: a frame's length must fit its prefix. */
const CAPACITY_BYTES_MAX = 1 << 27;
const CAPACITY_BYTES_MIN = 64;

/** Bytes of shared memory that a ring of `capacityBytes` occupies. */
export function ringMemoryBytes(capacityBytes: number): number {
  assert(
    capacityBytes >= CAPACITY_BYTES_MIN &&
      capacityBytes <= CAPACITY_BYTES_MAX &&
      (capacityBytes & (capacityBytes - 1)) === 0,
    "a ring's capacity must be a power of two between " +
      `${CAPACITY_BYTES_MIN} and ${CAPACITY_BYTES_MAX} bytes, not ${capacityBytes}`,
  );
  return HEADER_WORDS * WORD_BYTES + capacityBytes;
}

/** Where a ring lies in shared memory. The memory must start as zeros. */
export type RingLocation = {
  readonly memory: SharedArrayBuffer;
  readonly offsetBytes: number;
  readonly capacityBytes: number;
};

/** Bytes that a frame of `length` takes in a ring: its prefix, itself and its padding. */
function frameBytes(length: number): number {
  return ALIGN_BYTES + ((length + ALIGN_BYTES - 1) & ~(ALIGN_BYTES - 1));
}

type Views = {
  readonly words: Int32Array<SharedArrayBuffer>;
  readonly dataWords: Int32Array<SharedArrayBuffer>;
  readonly data: Uint8Array<SharedArrayBuffer>;
};

function viewsOf(place: RingLocation): Views {
  const { memory, offsetBytes, capacityBytes } = place;
  const dataOffset = offsetBytes + HEADER_WORDS * WORD_BYTES;
  assert(
    offsetBytes + ringMemoryBytes(capacityBytes) <= memory.byteLength,
    'the ring extends beyond its buffer',
  );
  return {
    words: new Int32Array(memory, offsetBytes, HEADER_WORDS),
    dataWords: new Int32Array(memory, dataOffset, capacityBytes / WORD_BYTES),
    data: new Uint8Array(memory, dataOffset, capacityBytes),
  };
}

/** The producer's end of a ring. */
export class RingWriter {
  /** The longest frame that one write takes; longer ones travel as parts (frames.ts). */
  readonly frameBytesMax: number;
  readonly #capacity: number;
  readonly #views: Views;
  #head: number;
  #knownTail: number;

  constructor(place: RingLocation) {
    this.#capacity = place.capacityBytes;
    this.#views = viewsOf(place);
    // Half the ring, so that a consumer that has emptied half of it has always made enough room.
    this.frameBytesMax = this.#capacity / 2 - ALIGN_BYTES;
    this.#head = Atomics.load(this.#views.words, HEAD);
    this.#knownTail = Atomics.load(this.#views.words, TAIL);
  }

  /** Bytes published and not yet taken. */
  get depthBytes(): number {
    return (this.#head - Atomics.load(this.#views.words, TAIL)) >>> 0;
  }

  /** How often `tryWrite` found the ring full, modulo 2^32. */
  get stalls(): number {
    return Atomics.load(this.#views.words, STALLS) >>> 0;
  }

  /** Whether a frame of `length` bytes can be written now. */
  hasRoom(length: number): boolean {
    const need = frameBytes(length);
    if (this.#capacity - ((this.#head - this.#knownTail) >>> 0) >= need) return true;
    this.#knownTail = Atomics.load(this.#views.words, TAIL);
    return this.#capacity - ((this.#head - this.#knownTail) >>> 0) >= need;
  }

  /**
   * Copies a frame in and publishes it.
   *
   * @param frame at most `frameBytesMax` bytes
   * @param tag 0 to 7, for the layer above
   * @returns false, with nothing written, when there is no room
   */
  tryWrite(frame: Uint8Array, tag: number): boolean {
    const length = frame.length;
    assert(length <= this.frameBytesMax, `a frame of ${length} bytes must be sent in parts`);
    if (!this.hasRoom(length)) {
      Atomics.add(this.#views.words, STALLS, 1);
      return false;
    }
    const { words, dataWords, data } = this.#views;
    const mask = this.#capacity - 1;
    dataWords[(this.#head & mask) >>> 2] = length | (tag << LENGTH_BITS);
    const at = (this.#head + ALIGN_BYTES) & mask;
    const first = this.#capacity - at;
    if (length <= first) {
      data.set(frame, at);
    } else {
      data.set(frame.subarray(0, first), at);
      data.set(frame.subarray(first), 0);
    }
    this.#head = (this.#head + frameBytes(length)) | 0;
    Atomics.store(words, HEAD, this.#head);
    return true;
  }
}

/** The consumer's end of a ring. */
export class RingReader {
  readonly #capacity: number;
  readonly #views: Views;
  #tail: number;
  #knownHead: number;

  constructor(place: RingLocation) {
    this.#capacity = place.capacityBytes;
    this.#views = viewsOf(place);
    this.#tail = Atomics.load(this.#views.words, TAIL);
    this.#knownHead = Atomics.load(this.#views.words, HEAD);
  }

  /** Bytes published and not yet taken. */
  get depthBytes(): number {
    return (Atomics.load(this.#views.words, HEAD) - this.#tail) >>> 0;
  }

  /** How often the producer found the ring full, modulo 2^32. */
  get stalls(): number {
    return Atomics.load(this.#views.words, STALLS) >>> 0;
  }

  /** Whether so much is free that the producer can write any frame. */
  get isHalfEmpty(): boolean {
    return this.depthBytes <= this.#capacity / 2;
  }

  /** Length in bytes of the oldest frame, or -1 when the ring is empty. */
  peekLength(): number {
    return this.#peek() ? this.#prefix() & LENGTH_MASK : -1;
  }

  /** Tag of the oldest frame; the ring must not be empty. */
  peekTag(): number {
    assert(this.#peek(), 'peekTag of an empty ring');
    return this.#prefix() >>> LENGTH_BITS;
  }

  /** Takes the oldest frame: copies it into `target` at `offset` and gives its room back. */
  take(target: Uint8Array, offset: number): void {
    const length = this.peekLength();
    assert(length >= 0, 'take from an empty ring');
    const { words, data } = this.#views;
    const at = (this.#tail + ALIGN_BYTES) & (this.#capacity - 1);
    const first = this.#capacity - at;
    if (length <= first) {
      target.set(data.subarray(at, at + length), offset);
    } else {
      target.set(data.subarray(at), offset);
      target.set(data.subarray(0, length - first), offset + first);
    }
    this.#tail = (this.#tail + frameBytes(length)) | 0;
    Atomics.store(words, TAIL, this.#tail);
  }

  #peek(): boolean {
    if (this.#knownHead !== this.#tail) return true;
    this.#knownHead = Atomics.load(this.#views.words, HEAD);
    return this.#knownHead !== this.#tail;
  }

  #prefix(): number {
    const word = this.#views.dataWords[(this.#tail & (this.#capacity - 1)) >>> 2];
    assert(word !== undefined, 'ring index out of range');
    return word;
  }
}
