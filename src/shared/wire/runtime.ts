/**
 * The protobuf reader and writer that the generated codecs use.
 *
 * A message is written backwards, from its end to its start. A nested message is therefore complete
 * when its length prefix is written, so nothing is measured twice or moved. One scratch
 * buffer serves all writers of a thread; `finish` copies the bytes out.
 *
 * Reading refuses what it cannot represent: a truncated message, a wrong wire type, a group, or a
 * 64-bit value that a JavaScript number cannot hold exactly (fields that use the whole range are
 * bigints). Unknown fields are skipped, as every SwarmKit manager does.
 */
import { freeBuffer } from '../kit/free-buffer.ts';
import { codeUnit } from '../kit/code-unit.ts';

/** A message could not be decoded: `detail` says what is wrong and where. */
export class WireError extends Error {
  override readonly name = 'WireError';
}

/**
 * Maps a 64-bit value that is only compared for equality to a number that can still be incremented. Ansible sets
 * a service's force counter to the digits of the current time, which exceed 2^53.
 */
export const fold = (value: bigint): number =>
  Number(value <= Number.MAX_SAFE_INTEGER ? value : BigInt.asUintN(52, value));

/** What a generated codec offers for its message type. */
export type Codec<T> = {
  /** Full protobuf name, e.g. `docker.swarmkit.v1.Task`. */
  readonly name: string;
  /** The message with every field that `init` leaves out at its default. */
  create(init?: Init<T>): T;
  encode(message: T): Uint8Array;
  /** @throws WireError when the bytes are not a message of this type. */
  decode(bytes: Uint8Array): T;
  /** Writes the message's fields in front of what `writer` holds. */
  write(writer: Writer, message: T): void;
  /** Reads fields until `end`. */
  read(reader: Reader, end: number): T;
};

/** What `create` takes: any part of a message, at any depth. */
export type Init<T> = T extends Uint8Array | string | number | bigint | boolean | undefined
  ? T
  : T extends readonly (infer U)[]
    ? readonly Init<U>[]
    : T extends { readonly case: infer C; readonly value: infer V }
      ? { readonly case: C; readonly value: Init<V> }
      : string extends keyof T
        ? { readonly [K in keyof T]: Init<T[K]> }
        : { readonly [K in keyof T]?: Init<T[K]> | undefined };

/**
 * A Timestamp that may be from a host's clock. Its fields are numbers, but their type allows no arithmetic, so that it
 * cannot be compared with the leader's times by mistake. Use the functions of model/host-time.ts.
 */
export type HostTime = { readonly seconds: number | symbol; readonly nanos: number | symbol };

export const plainTime = ({ seconds = 0, nanos = 0 }: Init<HostTime>) => ({
  seconds: Number(seconds),
  nanos: Number(nanos),
});

/** Field numbers of a map entry. */
export const ENTRY: ReadonlySet<number> = new Set([1, 2]);

export const EMPTY_BYTES: Uint8Array = new Uint8Array(0);

const DEPTH_MAX = 64;

/** A writer does not keep a larger buffer after `finish`. */
const KEPT_BYTES_MAX = 8 * 2 ** 20;

/** Writes from the end of a growing buffer towards its start. */
export class Writer {
  #buffer: Buffer;
  /** Index of the first byte written so far. */
  #start: number;

  constructor(capacityBytes = 65_536) {
    this.#buffer = Buffer.allocUnsafeSlow(capacityBytes);
    this.#start = capacityBytes;
  }

  /** The number of bytes written so far, which serves as the mark for `close`. */
  get length(): number {
    return this.#buffer.length - this.#start;
  }

  /** Makes room for `bytes` more in front. */
  #ensure(bytes: number): void {
    if (this.#start >= bytes) return;
    const used = this.length;
    const grown = Buffer.allocUnsafeSlow(Math.max(this.#buffer.length * 2, used + bytes + 1024));
    this.#buffer.copy(grown, grown.length - used, this.#start);
    freeBuffer(this.#buffer);
    this.#buffer = grown;
    this.#start = grown.length - used;
  }

  /** An unsigned integer below 2^53. */
  varint(value: number): void {
    // The fast path for one byte, which covers tags and most lengths, and is small enough to be inlined.
    if (value < 0x80 && value >= 0 && this.#start > 0) this.#buffer[--this.#start] = value;
    else if (value >>> 0 === value) this.#uint32(value);
    else this.#anyVarint(value);
  }

  #uint32(value: number): void {
    this.#ensure(5);
    const buffer = this.#buffer;
    const bits = 32 - Math.clz32(value | 1);
    let at = (this.#start -= ((bits + 6) / 7) | 0);
    let rest = value >>> 0;
    for (; rest >= 0x80; rest >>>= 7) buffer[at++] = (rest & 0x7f) | 0x80;
    buffer[at] = rest;
  }

  #anyVarint(value: number): void {
    this.#ensure(10);
    if (value < 0 || !Number.isSafeInteger(value))
      throw new RangeError(`${value} is not an unsigned integer`);
    let size = 1;
    for (let limit = 0x80; value >= limit; limit *= 0x80) size += 1;
    let at = (this.#start -= size);
    let rest = value;
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) {
      this.#buffer[at++] = (rest % 0x80) | 0x80;
    }
    this.#buffer[at] = rest;
  }

  /** A signed integer as protobuf's int32, int64 and enums do it: negatives take ten bytes. */
  signed(value: number): void {
    if (value >= 0) this.varint(value);
    else this.wide(BigInt(value)); // BigInt refuses fractions
  }

  /** A 64-bit integer of either sign over its whole range. */
  wide(value: bigint): void {
    let rest = BigInt.asUintN(64, value);
    if (rest <= 0x1f_ffff_ffff_ffffn) {
      this.varint(Number(rest));
      return;
    }
    this.#ensure(10);
    let size = 1;
    for (let r = rest; r >= 0x80n; r >>= 7n) size += 1;
    let at = (this.#start -= size);
    for (; rest >= 0x80n; rest >>= 7n) this.#buffer[at++] = Number(rest & 0x7fn) | 0x80;
    this.#buffer[at] = Number(rest);
  }

  bool(value: boolean): void {
    this.varint(value ? 1 : 0);
  }

  float(value: number): void {
    this.#ensure(4);
    this.#buffer.writeFloatLE(value, (this.#start -= 4));
  }

  double(value: number): void {
    this.#ensure(8);
    this.#buffer.writeDoubleLE(value, (this.#start -= 8));
  }

  /** A length-delimited string. */
  string(value: string): void {
    const units = value.length;
    this.#ensure(units * 3 + 10);
    if (units < 48 && this.#ascii(value, units)) {
      this.varint(units);
      return;
    }
    const size = Buffer.byteLength(value);
    this.#buffer.write(value, (this.#start -= size), size, 'utf8');
    this.varint(size);
  }

  #ascii(value: string, units: number): boolean {
    const buffer = this.#buffer;
    const from = this.#start - units;
    for (let i = 0; i < units; i += 1) {
      const unit = codeUnit(value, i);
      if (unit >= 0x80) return false;
      buffer[from + i] = unit;
    }
    this.#start = from;
    return true;
  }

  /** Length-delimited bytes. */
  bytes(value: Uint8Array): void {
    this.raw(value);
    this.varint(value.length);
  }

  /** Writes fields that are already encoded, without a length. */
  raw(value: Uint8Array): void {
    if (value.length === 0) return;
    this.#ensure(value.length);
    this.#buffer.set(value, (this.#start -= value.length));
  }

  /** Writes the length of all that was written since `mark` (a former `length`). */
  close(mark: number): void {
    this.varint(this.length - mark);
  }

  /** A copy of what was written since `mark`. */
  since(mark: number): Uint8Array {
    return new Uint8Array(this.#buffer.subarray(this.#start, this.#buffer.length - mark));
  }

  /** The bytes written so far, copied; the writer is empty again. */
  finish(): Uint8Array {
    const out = new Uint8Array(this.length);
    out.set(this.#buffer.subarray(this.#start));
    if (this.#buffer.length > KEPT_BYTES_MAX) {
      freeBuffer(this.#buffer);
      this.#buffer = Buffer.allocUnsafeSlow(0);
    }
    this.#start = this.#buffer.length;
    return out;
  }

  /** Returns a view of the bytes written so far, valid until the next write, and empties the writer. */
  take(): Uint8Array {
    const out = this.#buffer.subarray(this.#start);
    this.#start = this.#buffer.length;
    return out;
  }

  /** Forgets what was written, after a failure. */
  reset(): void {
    this.#start = this.#buffer.length;
  }
}

/** Reads from a byte array; every method advances the position and checks the bounds. */
export class Reader {
  readonly #buffer: Buffer;
  position: number;
  readonly end: number;
  #depth = 0;

  constructor(bytes: Uint8Array) {
    this.#buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.position = 0;
    this.end = bytes.byteLength;
  }

  /** A field's tag; refuses field number 0. */
  tag(): number {
    const tag = this.varint();
    if (tag < 8 || tag > 0xffff_ffff) throw new WireError(`invalid tag ${tag}`);
    return tag;
  }

  /** An unsigned varint that a number holds exactly. */
  varint(): number {
    const buffer = this.#buffer;
    let value = 0;
    let scale = 1;
    for (let i = 0; i < 10; i += 1) {
      if (this.position >= this.end) throw new WireError('unexpected end of message');
      const byte = buffer[this.position++] ?? 0;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (value <= Number.MAX_SAFE_INTEGER) return value;
        this.position -= i + 1;
        throw new WireError(`integer ${this.wide()} is out of range`);
      }
      scale *= 0x80;
    }
    throw new WireError('varint is longer than ten bytes');
  }

  /** The low 32 bits of a varint, unsigned. */
  uint32(): number {
    return this.int32() >>> 0;
  }

  /** The low 32 bits of a varint, signed (also enums). */
  int32(): number {
    let value = 0;
    for (let i = 0; i < 10; i += 1) {
      if (this.position >= this.end) throw new WireError('unexpected end of message');
      const byte = this.#buffer[this.position++] ?? 0;
      if (i < 5) value |= (byte & 0x7f) << (7 * i);
      if (byte < 0x80) return value;
    }
    throw new WireError('varint is longer than ten bytes');
  }

  /** A signed 64-bit integer that a number holds exactly. */
  int64(): number {
    const from = this.position;
    let i = from;
    while (i < this.end && (this.#buffer[i] ?? 0) >= 0x80) i += 1;
    if (i - from < 7) return this.varint();
    const value = BigInt.asIntN(64, this.wide());
    const exact = Number(value);
    if (!Number.isSafeInteger(exact)) throw new WireError(`integer ${value} is out of range`);
    return exact;
  }

  /** An unsigned 64-bit integer over its whole range. */
  wide(): bigint {
    let value = 0n;
    let shift = 0n;
    for (let i = 0; i < 10; i += 1) {
      if (this.position >= this.end) throw new WireError('unexpected end of message');
      const byte = this.#buffer[this.position++] ?? 0;
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return BigInt.asUintN(64, value);
      shift += 7n;
    }
    throw new WireError('varint is longer than ten bytes');
  }

  folded(): number {
    return fold(this.wide());
  }

  bool(): boolean {
    return this.wide() !== 0n;
  }

  float(): number {
    const at = this.#take(4);
    return this.#buffer.readFloatLE(at);
  }

  double(): number {
    const at = this.#take(8);
    return this.#buffer.readDoubleLE(at);
  }

  string(): string {
    const size = this.varint();
    const at = this.#take(size);
    const buffer = this.#buffer;
    if (size >= 24) return buffer.toString('utf8', at, at + size);
    let text = '';
    for (let i = at; i < at + size; i += 1) {
      const byte = buffer[i] ?? 0;
      if (byte >= 0x80) return buffer.toString('utf8', at, at + size);
      text += String.fromCharCode(byte);
    }
    return text;
  }

  /** Bytes, copied, so that a small field never keeps a large message alive. */
  bytes(): Uint8Array {
    const size = this.varint();
    const at = this.#take(size);
    return new Uint8Array(this.#buffer.subarray(at, at + size));
  }

  /** Like `bytes`, and no Buffer either, but not copied. */
  sharedBytes(): Uint8Array {
    const { buffer, byteOffset, length } = this.view();
    return new Uint8Array(buffer, byteOffset, length);
  }

  /** A view of the next length-delimited field's content, not copied. */
  view(): Uint8Array {
    const size = this.varint();
    const at = this.#take(size);
    return this.#buffer.subarray(at, at + size);
  }

  /** A copy of what was read since the position `from`. */
  since(from: number): Uint8Array {
    return new Uint8Array(this.#buffer.subarray(from, this.position));
  }

  /** Advances to `end` if the bytes up to there equal `expected`. */
  skipIfEqual(expected: Uint8Array, end: number): boolean {
    const [buffer, from] = [this.#buffer, this.position];
    if (end - from !== expected.length) return false;
    for (let i = 0; i < expected.length; i += 1) if (buffer[from + i] !== expected[i]) return false;
    this.position = end;
    return true;
  }

  /** Reads a nested message's length, and returns the offset of its end. */
  nested(outerEnd: number): number {
    const size = this.varint();
    const end = this.position + size;
    if (end > outerEnd) throw new WireError('nested message is longer than its parent');
    this.#depth += 1;
    if (this.#depth > DEPTH_MAX) throw new WireError(`more than ${DEPTH_MAX} nested messages`);
    return end;
  }

  /** Leaves a nested message that must have been read to `end`. */
  leave(end: number): void {
    if (this.position !== end) throw new WireError('nested message has the wrong length');
    this.#depth -= 1;
  }

  /** Skips an unknown field. Throws for a field in `known`, which must have had the wrong wire type. */
  skip(tag: number, known: ReadonlySet<number>): void {
    if (known.has(tag >>> 3)) {
      throw new WireError(`field ${tag >>> 3} has the wrong wire type ${tag & 7}`);
    }
    switch (tag & 7) {
      case 0:
        this.wide();
        return;
      case 1:
        this.#take(8);
        return;
      case 2:
        this.#take(this.varint());
        return;
      case 5:
        this.#take(4);
        return;
      default:
        throw new WireError(`unsupported wire type ${tag & 7} of field ${tag >>> 3}`);
    }
  }

  #take(size: number): number {
    const at = this.position;
    if (size > this.end - at) throw new WireError('unexpected end of message');
    this.position = at + size;
    return at;
  }
}

/** Sets a map entry; `__proto__` becomes an ordinary key. */
export function setEntry<V>(map: Record<string, V>, key: string, value: V): void {
  if (key === '__proto__') {
    Object.defineProperty(map, key, {
      value,
      enumerable: true,
      writable: true,
      configurable: true,
    });
  } else {
    map[key] = value;
  }
}

/** Writes or reads a message only if it differs from the previous one. Equal ones are read as the same object. */
export function remembering<T>(codec: Codec<T>): Codec<T> {
  type Last = { readonly message: T; readonly bytes: Uint8Array } | undefined;
  // Apart, because bytes that were read may contain unknown fields.
  let written: Last;
  let read: Last;
  return {
    ...codec,
    write(writer, message) {
      if (written?.message === message) return writer.raw(written.bytes);
      const mark = writer.length;
      codec.write(writer, message);
      written = { message, bytes: writer.since(mark) };
    },
    read(reader, end) {
      const from = reader.position;
      if (read === undefined || !reader.skipIfEqual(read.bytes, end))
        read = { message: codec.read(reader, end), bytes: reader.since(from) };
      return read.message;
    },
  };
}

const scratch = new Writer();

/** Encodes with the thread's scratch buffer. `write` must not call back into `encodeWith`. */
export function encodeWith<T>(write: (writer: Writer, message: T) => void, message: T): Uint8Array {
  try {
    write(scratch, message);
    return scratch.finish();
  } catch (error) {
    scratch.reset();
    throw error;
  }
}

export function decodeWith<T>(
  name: string,
  read: (reader: Reader, end: number) => T,
  bytes: Uint8Array,
): T {
  const reader = new Reader(bytes);
  try {
    return read(reader, reader.end);
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
    throw new WireError(`${name}: ${error.message} (at byte ${reader.position})`);
  }
}
