/**
 * A backup file. It is written atomically and durably, and validated as a whole. It contains the root CA key and
 * every secret, so only its owner may read it.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { type FileHandle } from 'node:fs/promises';
import { writeFileAtomic } from '../../../shared/host/files.ts';
import {
  BackupEnd,
  BackupHeader,
  type BackupPart,
  BackupSeal,
} from '../../../shared/wire/gen/operations.ts';
import {
  assertEnds,
  BackupError,
  type BackupRecord,
  FIRST_LINE,
  readRecords,
  RecordKind,
  RecordWriter,
  type Source,
} from './records.ts';
import { newEncryption, Encryptor, WrongPassphraseError } from './encryption.ts';

export type BackupContent = {
  readonly header: BackupHeader;
  /** Bodies of `StoreSnapshot`. */
  readonly pieces: AsyncIterable<Uint8Array>;
};

/** Splits the parts into the header, which comes first, and the pieces. */
export async function contentOf(parts: AsyncIterable<BackupPart>): Promise<BackupContent> {
  const iterator = parts[Symbol.asyncIterator]();
  const first = await iterator.next();
  const part = first.done === true ? undefined : first.value.part;
  if (part?.case !== 'header')
    throw new Error('cannot back up the cluster: the manager sent no backup header');
  return { header: part.value, pieces: piecesOf(iterator) };
}

async function* piecesOf(parts: AsyncIterator<BackupPart>): AsyncGenerator<Uint8Array, void> {
  for (let next = await parts.next(); next.done !== true; next = await parts.next()) {
    const { part } = next.value;
    if (part?.case === 'piece') yield part.value;
  }
}

export type WriteOptions = {
  /** Encrypts the pieces. */
  readonly passphrase?: Uint8Array | undefined;
  /** Derives the key with less memory. */
  readonly isLowMemory?: boolean;
  readonly overwrite?: boolean;
};

/**
 * Writes a backup durably, and resolves with the file's size.
 * @throws Error with code EEXIST if the file exists
 */
export async function writeBackup(
  path: string,
  content: BackupContent,
  { overwrite = false, ...encryption }: WriteOptions = {},
): Promise<number> {
  let bytes = 0;
  const write = async (file: FileHandle) => (bytes = await writeContent(file, content, encryption));
  await writeFileAtomic(path, write, { uniqueSuffix: `.${process.pid}.part`, overwrite });
  return bytes;
}

async function writeContent(
  file: FileHandle,
  { header, pieces }: BackupContent,
  { passphrase, isLowMemory = false }: WriteOptions,
): Promise<number> {
  const writer = new RecordWriter();
  let total = 0;
  const put = async (parts: readonly Uint8Array[]): Promise<void> => {
    const bytes = Buffer.concat(parts);
    await file.writeFile(bytes);
    total += bytes.length;
  };
  await put([FIRST_LINE]);
  await put(writer.record(RecordKind.HEADER, BackupHeader.encode(header)));
  const seal = passphrase && newEncryption(isLowMemory);
  if (seal) await put(writer.record(RecordKind.SEAL, BackupSeal.encode(seal)));
  const encryptor = passphrase && seal && (await Encryptor.forWriting(passphrase, seal));
  const encrypted = (plain: Uint8Array): Uint8Array =>
    encryptor?.encrypt(plain, writer.before) ?? plain;
  const end = { pieces: 0, bytes: 0 };
  for await (const piece of pieces) {
    await put(writer.record(RecordKind.PIECE, encrypted(piece)));
    end.pieces += 1;
    end.bytes += piece.length;
  }
  await put(writer.record(RecordKind.END, encrypted(BackupEnd.encode(end))));
  return total;
}

/** The bytes of an open file, from its beginning. */
function sourceOf(fd: number, size: number): Source {
  let position = 0;
  return {
    size,
    read: (bytes) => {
      const buffer = Buffer.alloc(bytes);
      let filled = 0;
      while (filled < bytes) {
        const read = readSync(fd, buffer, filled, bytes - filled, position);
        if (read === 0) break;
        filled += read;
        position += read;
      }
      return buffer.subarray(0, filled);
    },
  };
}

/** An existing backup file. Reads are synchronous, because the thread has no other work. */
export class BackupFile implements Disposable {
  readonly header: BackupHeader;
  readonly #fd: number;
  readonly #size: number;
  readonly #encryptor: Encryptor | undefined;

  /**
   * @param passphrases tried in order
   * @throws BackupError if the file is not a backup or needs a passphrase; system errors if it cannot be read
   */
  constructor(path: string, ...passphrases: readonly Uint8Array[]) {
    this.#fd = openSync(path, 'r');
    try {
      this.#size = fstatSync(this.#fd).size;
      const [first, second] = this.#beginning();
      if (first?.kind !== RecordKind.HEADER) throw new BackupError('has no backup header');
      this.header = BackupHeader.decode(first.payload);
      if (second?.kind !== RecordKind.SEAL) return;
      if (passphrases.length === 0) throw new PassphraseMissingError();
      const seal = BackupSeal.decode(second.payload);
      for (const passphrase of passphrases) {
        this.#encryptor = Encryptor.forReading(passphrase, seal);
        if (passphrase === passphrases.at(-1) || this.#decrypts()) break;
      }
    } catch (error) {
      closeSync(this.#fd);
      throw error;
    }
  }

  get isEncrypted(): boolean {
    return this.#encryptor !== undefined;
  }

  /**
   * Yields the pieces in order, each verified. Only reading to the end proves that none is missing.
   * @throws BackupError
   */
  *pieces(): Generator<Buffer, void> {
    const source = sourceOf(this.#fd, this.#size);
    const seen = { pieces: 0, bytes: 0 };
    for (const record of readRecords(source)) {
      if (record.kind === RecordKind.PIECE) {
        const piece = this.#open(record);
        seen.pieces += 1;
        seen.bytes += piece.length;
        yield piece;
      }
      if (record.kind !== RecordKind.END) continue;
      const end = BackupEnd.decode(this.#open(record));
      const whole = end.pieces === seen.pieces && end.bytes === seen.bytes;
      if (!whole) throw new BackupError('is damaged: chunks are missing');
      assertEnds(source);
      return;
    }
  }

  [Symbol.dispose](): void {
    closeSync(this.#fd);
  }

  #decrypts(): boolean {
    try {
      this.pieces().next();
      return true;
    } catch (error) {
      if (error instanceof WrongPassphraseError) return false;
      throw error;
    }
  }

  #beginning(): BackupRecord[] {
    const records: BackupRecord[] = [];
    for (const record of readRecords(sourceOf(this.#fd, this.#size))) {
      records.push(record);
      if (records.length === 2) break;
    }
    return records;
  }

  #open({ payload, before }: BackupRecord): Buffer {
    return this.#encryptor === undefined ? payload : this.#encryptor.decrypt(payload, before);
  }
}

/** The file is encrypted, and no passphrase was given. */
export class PassphraseMissingError extends BackupError {
  constructor() {
    super('is encrypted; use --passphrase-file to name the file that contains the passphrase');
  }
}
