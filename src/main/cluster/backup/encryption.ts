/** Encrypts the pieces of a backup with a passphrase: AES-256-GCM, with a key derived by scrypt. */
import { createCipheriv, createDecipheriv, randomBytes, scrypt, scryptSync } from 'node:crypto';
import { BackupSeal } from '../../../shared/wire/gen/operations.ts';
import { BackupError } from './records.ts';

const ALGORITHM = 'aes-256-gcm';
const KEY_BYTES = 32;
const SALT_BYTES = 16;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/** About 128 MiB and half a second for each guess. */
const COST = { cost: 1 << 17, blockSize: 8, parallelization: 1 } as const;
/** The same work in 16 MiB, for a process with little memory to spare. */
const LOW_MEMORY_COST = { cost: 1 << 14, blockSize: 8, parallelization: 8 } as const;
/** The highest cost that a file may demand of its reader. */
const COST_MAX = { cost: 1 << 20, blockSize: 16, parallelization: 8 } as const;
/** scrypt needs 128 times cost times block size. */
const MEMORY_BYTES_MAX = 256 * COST_MAX.cost * COST_MAX.blockSize;

export const newEncryption = (isLowMemory: boolean): BackupSeal =>
  BackupSeal.create({ salt: randomBytes(SALT_BYTES), ...(isLowMemory ? LOW_MEMORY_COST : COST) });

function derive(passphrase: Uint8Array, seal: BackupSeal): Buffer {
  const { salt, cost, blockSize, parallelization } = seal;
  const bearable =
    cost <= COST_MAX.cost &&
    blockSize <= COST_MAX.blockSize &&
    parallelization <= COST_MAX.parallelization;
  if (!bearable)
    throw new BackupError('needs more memory for key derivation than this version allows');
  try {
    const maxmem = MEMORY_BYTES_MAX;
    return scryptSync(passphrase, salt, KEY_BYTES, { cost, blockSize, parallelization, maxmem });
  } catch (error) {
    throw new BackupError('uses an encryption scheme that this version does not support', {
      cause: error,
    });
  }
}

export class WrongPassphraseError extends BackupError {}

export class Encryptor {
  readonly #key: Buffer;

  private constructor(key: Buffer) {
    this.#key = key;
  }

  /** @throws BackupError if the encryption parameters are unsupported */
  static forReading(passphrase: Uint8Array, seal: BackupSeal): Encryptor {
    return new Encryptor(derive(passphrase, seal));
  }

  /** Derives the key outside the event loop, which raft shares when the leader writes a backup. */
  static forWriting(passphrase: Uint8Array, seal: BackupSeal): Promise<Encryptor> {
    const { salt, cost, blockSize, parallelization } = seal;
    const options = { cost, blockSize, parallelization, maxmem: MEMORY_BYTES_MAX };
    return new Promise((resolve, reject) => {
      scrypt(passphrase, salt, KEY_BYTES, options, (error, key) =>
        error === null ? resolve(new Encryptor(key)) : reject(error),
      );
    });
  }

  /** `before` is the checksum of all preceding data, which binds the piece to its position. */
  encrypt(plain: Uint8Array, before: Uint8Array): Buffer {
    const nonce = randomBytes(NONCE_BYTES);
    const cipher = createCipheriv(ALGORITHM, this.#key, nonce).setAAD(before);
    return Buffer.concat([nonce, cipher.update(plain), cipher.final(), cipher.getAuthTag()]);
  }

  /** @throws WrongPassphraseError */
  decrypt(encrypted: Uint8Array, before: Uint8Array): Buffer {
    const end = encrypted.length - TAG_BYTES;
    try {
      const nonce = encrypted.subarray(0, NONCE_BYTES);
      const decipher = createDecipheriv(ALGORITHM, this.#key, nonce).setAAD(before);
      decipher.setAuthTag(encrypted.subarray(end));
      return Buffer.concat([
        decipher.update(encrypted.subarray(NONCE_BYTES, end)),
        decipher.final(),
      ]);
    } catch (error) {
      throw new WrongPassphraseError('cannot be decrypted: wrong passphrase', { cause: error });
    }
  }
}
