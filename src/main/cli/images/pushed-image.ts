/**
 * Reads an image's config and some of its layers by `docker push` to a listener in this process. Unlike `docker save`,
 * that does not read the other layers. Everything is verified against the image's ID and diff IDs.
 */
import { createHash } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import * as v from 'valibot';
import { IMAGE_STORE } from '../../../shared/model/images/stored-images.ts';
import { digestOf } from '../../workloads/images/manifests.ts';
import { type DockerCli, DockerError, type LocalImage } from './docker-cli.ts';
import { isSamePlatform } from './platforms.ts';
import { PushListener } from './push-listener.ts';
import type { ImageParts, Layer, Spool } from './spool.ts';

/** Only an engine whose packets are dropped takes this long. Others connect, or are refused, at once. */
const PROBE_MS = 1000;
/** The first push yields the manifest. The classic store may then offer a layer under up to three digests. */
const PUSHES_MAX = 4;
/** An image's size leaves out tar headers and manifests. */
const SPARE_BYTES = 64 * 2 ** 20;

const BLOB = v.object({ digest: v.string() });
const PLATFORM = v.object({ os: v.string(), architecture: v.string() });
const json = <S extends v.GenericSchema>(schema: S) => v.pipe(v.string(), v.parseJson(), schema);
const MANIFEST = json(v.object({ config: BLOB, layers: v.array(BLOB) }));
const INDEX = json(
  v.object({ manifests: v.array(v.object({ ...BLOB.entries, platform: v.optional(PLATFORM) })) }),
);

type Manifest = v.InferOutput<typeof MANIFEST>;

function parsed<S extends v.GenericSchema>(
  schema: S,
  bytes: Buffer | undefined,
): v.InferOutput<S> | undefined {
  const result = v.safeParse(schema, bytes?.toString());
  return result.success ? result.output : undefined;
}

/** An image's ID is the digest of its config in the classic store, and of its manifest or index in containerd's. */
function manifestOf(image: LocalImage, all: ReadonlyMap<string, Buffer>): Manifest | undefined {
  const root = all.get(image.id);
  if (root === undefined) {
    const manifests = [...all.values()].map((each) => parsed(MANIFEST, each));
    return manifests.findLast((each) => each?.config.digest === image.id);
  }
  const index = parsed(INDEX, root);
  if (index === undefined) return parsed(MANIFEST, root);
  const [only, ...others] = index.manifests.filter(
    ({ platform }) => platform !== undefined && isSamePlatform(platform, image.platform),
  );
  return only && others.length === 0 ? parsed(MANIFEST, all.get(only.digest)) : undefined;
}

/** Returns why the command failed. The listener's answers make it fail even when all is well. */
async function failureOf(command: Promise<unknown>): Promise<DockerError | undefined> {
  try {
    await command;
    return undefined;
  } catch (error) {
    if (error instanceof DockerError) return error;
    throw error;
  }
}

async function verifiedConfig(spool: Spool | undefined, digest: string): Promise<Buffer> {
  const fits = spool !== undefined && spool.whole.size <= IMAGE_STORE.configBytesMax;
  const config = fits ? await buffer(spool.read(spool.whole)) : undefined;
  if (config !== undefined && digestOf(config) === digest) return config;
  throw new DockerError(`the config ${digest} did not arrive intact`);
}

async function verifiedLayer(spool: Spool | undefined, diffId: string): Promise<Layer> {
  const damaged = new DockerError(`the layer ${diffId} did not arrive intact`);
  if (spool === undefined) throw damaged;
  const { read } = await spool.unpacked(spool.whole);
  const hash = createHash('sha256');
  let size = 0;
  for await (const chunk of read()) {
    hash.update(chunk);
    size += chunk.length;
    if (size > IMAGE_STORE.layerBytesMax) throw damaged;
  }
  if (`sha256:${hash.digest('hex')}` !== diffId) throw damaged;
  return { size, read };
}

async function pushUntilComplete(
  docker: DockerCli,
  listener: PushListener,
  image: LocalImage,
  diffIds: readonly string[],
): Promise<{ config: string; layers: ReadonlyMap<string, string> }> {
  await using _ = await docker.temporaryTag(image.id, listener.name);
  listener.wanted.add(image.id);
  for (let pushes = 0; pushes < PUSHES_MAX; pushes += 1) {
    const failure = await failureOf(docker.output(['push', '--', listener.name], listener.failed));
    listener.failed.throwIfAborted();
    const manifest = manifestOf(image, listener.manifests);
    if (manifest?.layers.length !== image.diffIds.length)
      throw new DockerError(`no manifest of the image arrived: ${failure?.message ?? 'no error'}`);
    const config = manifest.config.digest;
    const layers = new Map(
      diffIds.map((id) => [id, manifest.layers[image.diffIds.indexOf(id)]?.digest ?? '']),
    );
    const lacking = [config, ...layers.values()].filter((digest) => !listener.blobs.has(digest));
    if (lacking.length === 0) return { config, layers };
    for (const digest of lacking) listener.wanted.add(digest);
  }
  throw new DockerError('Docker Engine did not push the layers');
}

/**
 * Undefined if the engine has another loopback, or the image has no tag: removing the temporary one would delete it.
 * @param files holds the layers until it is disposed
 */
export async function readPushed(
  docker: DockerCli,
  image: LocalImage,
  diffIds: readonly string[],
  files: AsyncDisposableStack,
): Promise<ImageParts | undefined> {
  const listener = files.use(await PushListener.open(2 * image.size + SPARE_BYTES));
  let digests;
  try {
    // A search needs no tag, and gives nothing to whatever listens on that port of another loopback.
    await failureOf(docker.output(['search', '--', listener.name], AbortSignal.timeout(PROBE_MS)));
    if (!listener.isReached || (await docker.inspect(image.id))?.hasTag !== true) return undefined;
    digests = await pushUntilComplete(docker, listener, image, diffIds);
  } finally {
    listener.close();
  }
  const config = await verifiedConfig(listener.blobs.get(digests.config), digests.config);
  const layers = new Map<string, () => Promise<Layer>>();
  for (const [diffId, digest] of digests.layers) {
    const layer = await verifiedLayer(listener.blobs.get(digest), diffId);
    layers.set(diffId, () => Promise.resolve(layer));
  }
  return { config, layers };
}
