/** Stores snapshot contents as pieces in the log's database, in short transactions. */
import assert from 'node:assert/strict';
import { freeBuffer } from '../../../../shared/kit/free-buffer.ts';
import type { SnapshotMeta, StoredSnapshot } from './durable-log.ts';
import type { Description } from './records.ts';
import { SHORT, type EncryptedDatabase, type EncryptedTable } from './encrypted-database.ts';

type PieceKey = [snapshot: number, piece: number];

export class SnapshotPieces {
  readonly #database: EncryptedDatabase;
  readonly #table: EncryptedTable<PieceKey>;
  /** Reader counts by snapshot index. A snapshot with readers is not deleted. */
  readonly #readers = new Map<number, number>();

  constructor(database: EncryptedDatabase) {
    this.#database = database;
    this.#table = database.table('pieces', ([index, piece]) => `snapshot/${index}/${piece}`);
  }

  /** Stores a snapshot's content, without making it current. */
  async write(
    meta: SnapshotMeta,
    chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    onStored?: (chunk: Uint8Array) => void,
  ): Promise<Description> {
    let pieces = 0;
    let bytes = 0;
    let written = 0;
    let gathered: Uint8Array[] = [];
    const write = async (): Promise<void> => {
      const from = pieces - gathered.length;
      const records = gathered.map((chunk, i) =>
        this.#table.encrypt([meta.index, from + i], chunk),
      );
      await this.#database.write(() => {
        for (const [i, record] of records.entries())
          this.#table.putEncrypted([meta.index, from + i], record);
      });
      for (const record of records) freeBuffer(record);
      for (const chunk of gathered) onStored?.(chunk);
      gathered = [];
      written = bytes;
    };
    for await (const chunk of chunks) {
      gathered.push(chunk);
      pieces += 1;
      bytes += chunk.length;
      if (bytes - written >= SHORT.bytes || gathered.length === SHORT.records) await write();
    }
    if (gathered.length > 0) await write();
    return { meta, pieces, bytes };
  }

  /** The result is readable until it is disposed of. */
  read({ meta, pieces, bytes }: Description): StoredSnapshot {
    const { index } = meta;
    this.#readers.set(index, (this.#readers.get(index) ?? 0) + 1);
    let reading = true;
    const release = (): void => {
      if (!reading) return;
      reading = false;
      const others = (this.#readers.get(index) ?? 1) - 1;
      // Obsolete pieces are deleted with the next snapshot.
      if (others === 0) this.#readers.delete(index);
      else this.#readers.set(index, others);
    };
    return { meta, bytes, chunks: this.#chunks(index, pieces), [Symbol.dispose]: release };
  }

  /** Removes all snapshots except the one at `index` and those being read. */
  async removeOthers(index: number | undefined): Promise<void> {
    await this.#table.removeAll(
      ([other]) => other !== index && !this.#readers.has(other),
      () => false,
    );
  }

  /** Re-encrypts all pieces with the current key. Yields after each short, durable transaction. */
  reseal(): AsyncGenerator<void, void> {
    return this.#table.reseal();
  }

  *#chunks(index: number, pieces: number): Generator<Uint8Array, void> {
    for (let piece = 0; piece < pieces; piece += 1) {
      const content = this.#table.get([index, piece]);
      assert(content !== undefined, `chunk ${piece} of snapshot ${index} is missing`);
      yield content;
    }
  }
}
