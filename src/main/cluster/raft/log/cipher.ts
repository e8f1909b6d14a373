/**
 * Encrypts records on disk with AES-256-GCM and the manager's data key. Each record has a random
 * nonce, and its location as additional data, so records cannot be swapped.
 *
 * Each record starts with its key's mark, a short hash that selects the key during a rotation and
 * reveals nothing about it.
 */
import {
  createCipheriv,
  createDecipheriv,
  createHash,
  createSecretKey,
  randomBytes,
  type CipherGCM,
  type KeyObject,
} from 'node:crypto';
import { freeBuffer } from '../../../../shared/kit/free-buffer.ts';

export const DATA_KEY_BYTES = 32;
const MARK_BYTES = 4;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const HEAD_BYTES = MARK_BYTES + NONCE_BYTES;
const ALGORITHM = 'aes-256-gcm';

/** A record cannot be decrypted: the key is wrong or the data is corrupt. */
export class DecryptError extends Error {
  override readonly name = 'SealError';
}

const markOf = (key: Uint8Array): number =>
  createHash('sha256').update('skein data key').update(key).digest().readUInt32LE(0);

/** A fresh data key, whose mark is not that of `old`. */
export function newDataKey(old?: Uint8Array): Uint8Array {
  for (;;) {
    const key = randomBytes(DATA_KEY_BYTES);
    if (old === undefined || markOf(key) !== markOf(old)) return key;
  }
}

/** The cipher and header for one record, with a unique nonce. */
type Encryptor = { readonly head: Buffer; readonly cipher: CipherGCM };

/** Encryptors prepared in advance: one for an entry and one for the hard state. */
const PREPARED = 2;
/** Nonces generated per `randomBytes` call. */
const NONCES = 256;

export class Cipher {
  readonly #keys = new Map<number, KeyObject>();
  /** Prepared with the current key. */
  #prepared: Encryptor[] = [];
  #nonces = Buffer.alloc(0);
  /** The encryption key; the others only decrypt. */
  #key: KeyObject;
  #mark = 0;

  constructor(key: Uint8Array) {
    this.#key = this.use(key);
  }

  /** Encrypts with `key` from now on. Earlier keys still decrypt. */
  use(key: Uint8Array): KeyObject {
    if (key.length !== DATA_KEY_BYTES)
      throw new RangeError(`a raft encryption key must have ${DATA_KEY_BYTES} bytes`);
    this.#mark = markOf(key);
    this.#key = createSecretKey(key);
    this.#keys.set(this.#mark, this.#key);
    this.#prepared = [];
    return this.#key;
  }

  /** Prepares the next encryptors. This is an optional optimization for idle time. */
  prepare(): void {
    while (this.#prepared.length < PREPARED) this.#prepared.push(this.#begin());
  }

  /** Forgets all keys but the current one. */
  forgetOthers(): void {
    this.#keys.clear();
    this.#keys.set(this.#mark, this.#key);
  }

  /** Whether a record was encrypted with the current key. */
  isCurrent(encrypted: Uint8Array): boolean {
    return encrypted.length >= MARK_BYTES && view(encrypted).readUInt32LE(0) === this.#mark;
  }

  /** Returns mark, nonce, ciphertext and tag. `place` names the record, e.g. `entry/7`. */
  encrypt(place: string, plain: Uint8Array): Buffer {
    const { head, cipher } = this.#prepared.pop() ?? this.#begin();
    cipher.setAAD(Buffer.from(place));
    const body = cipher.update(plain);
    cipher.final(); // a stream cipher has no final block
    const record = Buffer.concat([head, body, cipher.getAuthTag()]);
    freeBuffer(body);
    return record;
  }

  #begin(): Encryptor {
    const head = Buffer.allocUnsafe(HEAD_BYTES);
    head.writeUInt32LE(this.#mark, 0);
    head.set(this.#nextNonce(), MARK_BYTES);
    return { head, cipher: createCipheriv(ALGORITHM, this.#key, head.subarray(MARK_BYTES)) };
  }

  #nextNonce(): Buffer {
    if (this.#nonces.length === 0) this.#nonces = randomBytes(NONCES * NONCE_BYTES);
    const nonce = this.#nonces.subarray(0, NONCE_BYTES);
    this.#nonces = this.#nonces.subarray(NONCE_BYTES);
    return nonce;
  }

  /** Decrypts a record. @throws DecryptError */
  open(place: string, encrypted: Uint8Array): Buffer {
    const body = encrypted.length - TAG_BYTES;
    if (body < HEAD_BYTES) throw new DecryptError(`${place} is truncated`);
    const key = this.#keys.get(view(encrypted).readUInt32LE(0));
    if (key === undefined) throw unreadable(place);
    try {
      const decipher = createDecipheriv(ALGORITHM, key, encrypted.subarray(MARK_BYTES, HEAD_BYTES));
      decipher.setAAD(Buffer.from(place)).setAuthTag(encrypted.subarray(body));
      const plain = decipher.update(encrypted.subarray(HEAD_BYTES, body));
      decipher.final(); // checks the tag
      return plain;
    } catch (error) {
      throw unreadable(place, error);
    }
  }
}

const view = (bytes: Uint8Array): Buffer =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);

const unreadable = (place: string, cause?: unknown): DecryptError =>
  new DecryptError(`cannot decrypt ${place}: wrong raft encryption key, or damaged data`, {
    cause,
  });
