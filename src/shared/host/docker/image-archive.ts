/** Reads a stored image from the node's endpoint, as an archive for `docker load`. */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { architectureName } from '../../model/nodes/node-fit.ts';
import { streamTar, type TarEntry } from './tar.ts';

type Descriptor = {
  readonly digest: string;
  readonly size: number;
  readonly platform?: {
    readonly os: string;
    readonly architecture: string;
    readonly variant?: string;
  };
};

/** The managers write these, so they need no validation. */
export type Manifest =
  | { readonly config: Descriptor; readonly layers: readonly Descriptor[] }
  | { readonly manifests: readonly Descriptor[] };

export type EnginePlatform = { readonly OSType: string; readonly Architecture: string };

/** The largest value of a tar header's size field. */
const FILE_BYTES_MAX = 8 ** 11 - 1;

const pathOf = ({ digest }: Descriptor): string => digest.replace(':', '-');

/** Engines report 32-bit ARM as `armv7l` and the like. */
function runsOn({ platform }: Descriptor, { OSType, Architecture }: EnginePlatform): boolean {
  const [, armVersion] = /^arm(v\d)l$/.exec(Architecture) ?? [];
  if (platform?.os !== OSType) return false;
  if (armVersion === undefined) return platform.architecture === architectureName(Architecture);
  return platform.architecture === 'arm' && (platform.variant ?? '') <= armVersion;
}

export class ImageReader {
  readonly #base: string;
  readonly #signal: AbortSignal;

  constructor(address: string, name: string, signal: AbortSignal) {
    this.#base = `http://${address}/v2/${name}`;
    this.#signal = signal;
  }

  async manifest(digest: string): Promise<Manifest> {
    return JSON.parse(await text(await this.#get(`manifests/${digest}`)));
  }

  /** Every layer is included: the containerd store fails on an archive without the ones that it has. */
  async *archive(top: Manifest, engine: EnginePlatform, tag: string): AsyncGenerator<Uint8Array> {
    if ('manifests' in top) {
      const own = top.manifests.find((each) => runsOn(each, engine));
      if (own === undefined)
        throw new Error(`it is not for ${engine.OSType}/${engine.Architecture}`);
      yield* this.archive(await this.manifest(own.digest), engine, tag);
      return;
    }
    const blobs = new Map([top.config, ...top.layers].map((each) => [each.digest, each]));
    const files = [...blobs.values()].map((blob): TarEntry => {
      if (blob.size > FILE_BYTES_MAX) throw new Error('a layer of 8 GiB or more cannot be loaded');
      return {
        kind: 'stream',
        path: pathOf(blob),
        mode: 0o644,
        size: blob.size,
        data: this.#blob(blob),
      };
    });
    const image = { Config: pathOf(top.config), RepoTags: [tag], Layers: top.layers.map(pathOf) };
    const data = Buffer.from(JSON.stringify([image]));
    yield* streamTar([...files, { kind: 'file', path: 'manifest.json', mode: 0o644, data }]);
  }

  async *#blob({ digest }: Descriptor): AsyncGenerator<Uint8Array> {
    const content: AsyncIterable<Uint8Array> = await this.#get(`blobs/${digest}`);
    try {
      yield* content;
    } catch (cause) {
      throw new Error(`blob ${digest} arrived incomplete or corrupt`, { cause });
    }
  }

  async #get(path: string): Promise<IncomingMessage> {
    const request = get(`${this.#base}/${path}`, { agent: false, signal: this.#signal });
    // After the response has begun, its reader gets the error.
    request.on('error', () => undefined);
    const [response] = await once(request, 'response');
    if (response.statusCode === 200) return response;
    const { errors }: { errors: readonly { message: string }[] } = JSON.parse(await text(response));
    throw new Error(errors[0]?.message);
  }
}
