/**
 * Reads the output of `docker save`. Its layers are `ID/layer.tar` (before Docker 25), blobs named by diff ID
 * (the classic image store) or compressed blobs (containerd's). All three have a `manifest.json`, which comes last.
 */
import { posix } from 'node:path';
import type { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { Header } from 'tar-stream';
import * as v from 'valibot';
import { readTar } from '../../../shared/host/docker/tar.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { IMAGE_STORE } from '../../../shared/model/images/stored-images.ts';
import { DockerError } from './docker-cli.ts';
import type { ImagePlatform } from './platforms.ts';
import { type Extent, type ImageParts, type Layer, Spool } from './spool.ts';

const MANIFEST = v.array(
  v.object({ Config: v.string(), Layers: v.nullish(v.array(v.string()), []) }),
);
const CONFIG = v.object({
  os: v.string(),
  architecture: v.string(),
  variant: v.optional(v.string(), ''),
  rootfs: v.object({ diff_ids: v.nullish(v.array(v.string()), []) }),
});

type SavedImage = ImageParts & { readonly platform: ImagePlatform };

const invalid = (cause: string): DockerError =>
  new DockerError(`the output of "docker save" is invalid: ${cause}`);

/** The archive's files, back to back in one temporary file. */
export class SavedArchive implements AsyncDisposable {
  readonly #spool: Spool;
  readonly #extents = new Map<string, Extent>();
  readonly #links = new Map<string, string>();

  private constructor(spool: Spool) {
    this.#spool = spool;
  }

  static async create(): Promise<SavedArchive> {
    return new SavedArchive(await Spool.create());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#spool[Symbol.asyncDispose]();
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
    if (isKept) this.#extents.set(name, await this.#spool.append(content));
  }

  #extent(path: string): Extent {
    const name = posix.normalize(path);
    const extent = this.#extents.get(this.#links.get(name) ?? name);
    if (extent === undefined) throw invalid(`it lacks ${name}`);
    return extent;
  }

  #small(path: string): Promise<Buffer> {
    const extent = this.#extent(path);
    if (extent.size > IMAGE_STORE.configBytesMax) throw invalid(`${path} is larger than 1 MiB`);
    return buffer(this.#spool.read(extent));
  }

  #parse<S extends v.GenericSchema>(schema: S, json: Buffer): v.InferOutput<S> {
    try {
      return v.parse(schema, JSON.parse(json.toString()));
    } catch (error) {
      throw invalid(whyOf(error));
    }
  }

  async #layer(path: string): Promise<Layer> {
    const { size: known, read } = await this.#spool.unpacked(this.#extent(path));
    if (known !== undefined) return { size: known, read };
    let size = 0;
    for await (const chunk of read()) size += chunk.length;
    return { size, read };
  }
}
