/**
 * Reads the output of `docker save`. Its layers are `ID/layer.tar` (before Docker 25), blobs named by diff ID
 * (the classic image store) or compressed blobs (containerd's). All three have a `manifest.json`, which comes last.
 */
import { type FileHandle, mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, posix } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { createGunzip, createZstdDecompress } from 'node:zlib';
import type { Header } from 'tar-stream';
import * as v from 'valibot';
import { readTar } from '../../../shared/host/docker/tar.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { IMAGE_STORE } from '../../../shared/model/images/stored-images.ts';
import { DockerError } from './docker-cli.ts';
import type { ImagePlatform } from './platforms.ts';

const MANIFEST = v.array(
  v.object({ Config: v.string(), Layers: v.nullish(v.array(v.string()), []) }),
);
const CONFIG = v.object({
  os: v.string(),
  architecture: v.string(),
  variant: v.optional(v.string(), ''),
  rootfs: v.object({ diff_ids: v.nullish(v.array(v.string()), []) }),
});

const DECOMPRESSORS = [
  { magic: '1f8b', create: createGunzip },
  { magic: '28b52ffd', create: createZstdDecompress },
] as const;

type Extent = { readonly start: number; readonly size: number };

export type Layer = {
  /** Of the uncompressed tar. */
  readonly size: number;
  readonly read: () => AsyncIterable<Buffer>;
};

export type SavedImage = {
  readonly config: Buffer;
  readonly platform: ImagePlatform;
  /** By diff ID. */
  readonly layers: ReadonlyMap<string, () => Promise<Layer>>;
};

const invalid = (cause: string): DockerError =>
  new DockerError(`the output of "docker save" is invalid: ${cause}`);

/** The archive's files, back to back in one temporary file. It has no name, so nothing remains after Ctrl-C. */
export class SavedArchive implements AsyncDisposable {
  readonly #file: FileHandle;
  readonly #extents = new Map<string, Extent>();
  readonly #links = new Map<string, string>();
  #length = 0;

  private constructor(file: FileHandle) {
    this.#file = file;
  }

  static async create(): Promise<SavedArchive> {
    const directory = await mkdtemp(join(tmpdir(), 'skein-image-'));
    try {
      return new SavedArchive(await open(join(directory, 'files'), 'a+', 0o600));
    } finally {
      await rm(directory, { recursive: true });
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#file.close();
  }

  /** @param needless diff IDs of layers that will not be read */
  async load(archive: Readable, needless: ReadonlySet<string>): Promise<SavedImage> {
    try {
      await readTar(archive, (header, content) => this.#add(header, content, needless));
    } catch (error) {
      throw error instanceof DockerError ? error : invalid(whyOf(error));
    }
    const [manifest, ...others] = this.#parse(MANIFEST, await this.#small('manifest.json'));
    if (manifest === undefined || others.length > 0) throw invalid('expected exactly one image');
    const config = await this.#small(manifest.Config);
    const { rootfs, ...platform } = this.#parse(CONFIG, config);
    if (rootfs.diff_ids.length !== manifest.Layers.length) {
      throw invalid('its manifest and its config have different numbers of layers');
    }
    const layers = rootfs.diff_ids.map(
      (diffId, index) => [diffId, () => this.#layer(manifest.Layers[index] ?? '')] as const,
    );
    return { config, platform, layers: new Map(layers) };
  }

  async #add(
    header: Header,
    content: AsyncIterable<Buffer>,
    needless: ReadonlySet<string>,
  ): Promise<void> {
    const name = posix.normalize(header.name);
    const target = header.linkname ?? '';
    if (header.type === 'symlink') this.#links.set(name, posix.join(posix.dirname(name), target));
    if (header.type === 'link') this.#links.set(name, posix.normalize(target));
    const isKept =
      header.type === 'file' && !needless.has(name.replace('blobs/sha256/', 'sha256:'));
    if (!isKept) return;
    const start = this.#length;
    for await (const chunk of content) await this.#append(chunk);
    this.#extents.set(name, { start, size: this.#length - start });
  }

  async #append(chunk: Buffer): Promise<void> {
    try {
      await this.#file.appendFile(chunk);
    } catch (error) {
      throw new DockerError(
        `cannot write to ${tmpdir()}: ${whyOf(error)}; free some space, or set TMPDIR`,
      );
    }
    this.#length += chunk.length;
  }

  #extent(path: string): Extent {
    const name = posix.normalize(path);
    const extent = this.#extents.get(this.#links.get(name) ?? name);
    if (extent === undefined) throw invalid(`it lacks ${name}`);
    return extent;
  }

  async *#read({ start, size }: Extent): AsyncGenerator<Buffer> {
    for (let done = 0; done < size;) {
      const chunk = Buffer.allocUnsafe(Math.min(IMAGE_STORE.chunkBytes, size - done));
      const { bytesRead } = await this.#file.read(chunk, 0, chunk.length, start + done);
      if (bytesRead === 0) throw new DockerError('its temporary file was truncated');
      done += bytesRead;
      yield chunk.subarray(0, bytesRead);
    }
  }

  #small(path: string): Promise<Buffer> {
    const extent = this.#extent(path);
    if (extent.size > IMAGE_STORE.configBytesMax) throw invalid(`${path} is larger than 1 MiB`);
    return buffer(this.#read(extent));
  }

  #parse<S extends v.GenericSchema>(schema: S, json: Buffer): v.InferOutput<S> {
    try {
      return v.parse(schema, JSON.parse(json.toString()));
    } catch (error) {
      throw invalid(whyOf(error));
    }
  }

  async #layer(path: string): Promise<Layer> {
    const extent = this.#extent(path);
    const head = await buffer(this.#read({ ...extent, size: Math.min(4, extent.size) }));
    const format = DECOMPRESSORS.find(({ magic }) => head.toString('hex').startsWith(magic));
    if (format === undefined) return { size: extent.size, read: () => this.#read(extent) };
    const read = (): AsyncIterable<Buffer> =>
      Readable.from(this.#read(extent)).compose(
        format.create({ chunkSize: IMAGE_STORE.chunkBytes }),
      );
    let size = 0;
    for await (const chunk of read()) size += chunk.length;
    return { size, read };
  }
}
