/** Names and limits of the images that managers store (docs/deploy/images.md). */
import type { Node } from '../../wire/gen/objects.ts';
import type { ClusterSpec, TaskSpec } from '../../wire/gen/specs.ts';
import { parseImageReference } from './image-reference.ts';
import { isEngineNode } from '../nodes/engines.ts';
import { hasRuntime } from '../nodes/node-fit.ts';
import type { Plugin } from '../nodes/plugins.ts';
import { LABELS } from '../labels/table.ts';
import { FACTS } from '../nodes/facts.ts';

export const IMAGE_STORE = {
  /** The registry part of every stored image's name: the endpoint on each node's loopback. */
  domain: '127.0.0.1:7949',
  listen: { host: '127.0.0.1', port: 7949 },
  imagesMax: 5000,
  keepDefault: 5,
  /** Of one layer, uncompressed. */
  layerBytesMax: 20 * 2 ** 30,
  configBytesMax: 2 ** 20,
  /** Per platform. Docker Engine runs no image with more. */
  layersMax: 127,
  platformsMax: 8,
  /** How much of a blob to send in one message. */
  chunkBytes: 256 * 1024,
} as const;

/** A cluster label: how many of the newest images of each name are kept although nothing uses them. */
export const IMAGE_KEEP_LABEL = LABELS.imageKeep.key;

export function imageKeepOf(spec: ClusterSpec | undefined): number {
  const text = spec?.annotations.labels[IMAGE_KEEP_LABEL] ?? '';
  return /^\d+$/.test(text) ? Number(text) : IMAGE_STORE.keepDefault;
}

/** In the description of a Skein worker that can fetch stored images. */
export const IMAGE_ENDPOINT_PLUGIN: Plugin = { type: FACTS.images, name: 'store' };

/** A node label, which the leader sets on a Docker Engine whose companion serves stored images. */
export const IMAGE_ENDPOINT_LABEL = LABELS.imageEndpoint.key;

/** What to add to a task's error: a Docker Engine node does not report why its pull has failed. */
export const storePullHint = (err: string, node: Node | undefined): string =>
  node !== undefined && isEngineNode(node) && err.includes(`No such image: ${IMAGE_STORE.domain}/`)
    ? '; if that node\'s daemon.json has "insecure-registries", add 127.0.0.0/8 to them'
    : '';

/** Only nodes that run containers need their images. */
export const canGetStoredImages = (
  plugins: readonly Plugin[] | undefined,
  labels: ReadonlyMap<string, string>,
): boolean =>
  !hasRuntime(plugins, 'docker') ||
  plugins?.some(({ type }) => type === FACTS.images) === true ||
  labels.has(IMAGE_ENDPOINT_LABEL);

export type StoredImageName = {
  /** The repository, such as `shop/web`. */
  readonly name: string;
  /** Empty for none. */
  readonly tag: string;
  readonly digest: string;
};

export const isBlobDigest = (text: string): boolean => /^sha256:[\da-f]{64}$/.test(text);

/** The name for a service spec. */
export const storedImageReference = ({ name, tag, digest }: StoredImageName): string =>
  `${IMAGE_STORE.domain}/${name}${tag === '' ? '' : `:${tag}`}@${digest}`;

/** Undefined unless the reference names a stored image by its digest. */
export function parseStoredImage(reference: string): StoredImageName | undefined {
  if (!reference.startsWith(`${IMAGE_STORE.domain}/`)) return undefined;
  const parsed = parseImageReference(reference);
  if (parsed === undefined || !isBlobDigest(parsed.digest)) return undefined;
  return { name: parsed.path, tag: parsed.tag, digest: parsed.digest };
}

export const storedImageOf = ({ runtime }: TaskSpec): StoredImageName | undefined =>
  runtime?.case === 'container' ? parseStoredImage(runtime.value.image) : undefined;

/** The tag that a Skein worker gives the image on its engine, and from which it creates containers. */
export const engineTagOf = ({ name, digest }: StoredImageName): string =>
  `${IMAGE_STORE.domain}/${name}:${digest.replace(':', '-')}`;

/** Why an image cannot be stored under this name and tag, if it cannot. */
export function storedNameProblem(name: string, tag: string): string | undefined {
  if (parseImageReference(`${IMAGE_STORE.domain}/${name}`)?.path !== name) {
    return 'an image name has at most 240 lowercase letters and digits, with ".", "_", "-" or "/" between them';
  }
  if (tag !== '' && parseImageReference(`image:${tag}`)?.tag !== tag) {
    return 'a tag has at most 128 letters, digits, "_", "." and "-", and does not start with "." or "-"';
  }
  return undefined;
}
