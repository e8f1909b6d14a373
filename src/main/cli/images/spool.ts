/** A temporary file for the parts of an image. It has no name, so nothing remains after Ctrl-C. */
import { type FileHandle, mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { createGunzip, createZstdDecompress } from 'node:zlib';
import { whyOf } from '../../../shared/kit/why.ts';
import { IMAGE_STORE } from '../../../shared/model/images/stored-images.ts';
import { DockerError } from './docker-cli.ts';

const DECOMPRESSORS = [
  { magic: '1f8b', create: createGunzip },
  { magic: '28b52ffd', create: createZstdDecompress },
] as const;

export type Extent = { readonly start: number; readonly size: number };

export type Layer = {
  /** Of the uncompressed tar. */
  readonly size: number;
  readonly read: () => AsyncIterable<Buffer>;
};

export type ImageParts = {
  readonly config: Buffer;
  /** By diff ID. */
  readonly layers: ReadonlyMap<string, () => Promise<Layer>>;
};

export class Spool implements AsyncDisposable {
  readonly #file: FileHandle;
  #length = 0;

  private constructor(file: FileHandle) {
    this.#file = file;
  }

  static async create(): Promise<Spool> {
    const directory = await mkdtemp(join(tmpdir(), 'skein-image-'));
    try {
      return new Spool(await open(join(directory, 'files'), 'a+', 0o600));
    } finally {
      await rm(directory, { recursive: true });
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#file.close();
  }

  get whole(): Extent {
    return { start: 0, size: this.#length };
  }

  async append(content: AsyncIterable<Buffer>): Promise<Extent> {
    const start = this.#length;
    for await (const chunk of content) {
      try {
        await this.#file.appendFile(chunk);
      } catch (error) {
        throw new DockerError(
          `cannot write to ${tmpdir()}: ${whyOf(error)}; free some space, or set TMPDIR`,
        );
      }
      this.#length += chunk.length;
    }
    return { start, size: this.#length - start };
  }

  async *read({ start, size }: Extent): AsyncGenerator<Buffer> {
    for (let done = 0; done < size;) {
      const chunk = Buffer.allocUnsafe(Math.min(IMAGE_STORE.chunkBytes, size - done));
      const { bytesRead } = await this.#file.read(chunk, 0, chunk.length, start + done);
      if (bytesRead === 0) throw new DockerError('its temporary file was truncated');
      done += bytesRead;
      yield chunk.subarray(0, bytesRead);
    }
  }

  /** Reads a layer as a plain tar, whether or not it is compressed. `size` is missing if it is. */
  async unpacked(extent: Extent): Promise<Pick<Layer, 'read'> & Partial<Layer>> {
    const head = await buffer(this.read({ ...extent, size: Math.min(4, extent.size) }));
    const format = DECOMPRESSORS.find(({ magic }) => head.toString('hex').startsWith(magic));
    if (format === undefined) return { size: extent.size, read: () => this.read(extent) };
    const options = { chunkSize: IMAGE_STORE.chunkBytes };
    return { read: () => Readable.from(this.read(extent)).compose(format.create(options)) };
  }
}
