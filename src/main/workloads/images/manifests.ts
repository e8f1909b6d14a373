/**
 * Computes an image's OCI manifests from its record. Stored digests depend on every byte of this format,
 * so it can never change.
 */
import { createHash } from 'node:crypto';
import type { ImageManifest, PlatformImage } from '../../../shared/wire/gen/images.ts';

const TYPES = {
  index: 'application/vnd.oci.image.index.v1+json',
  manifest: 'application/vnd.oci.image.manifest.v1+json',
  config: 'application/vnd.oci.image.config.v1+json',
  layer: 'application/vnd.oci.image.layer.v1.tar',
} as const;

export type Manifest = ImageManifest & { readonly digest: string };

export const digestOf = (bytes: Uint8Array): string =>
  `sha256:${createHash('sha256').update(bytes).digest('hex')}`;

export const platformText = ({
  os,
  architecture,
  variant,
}: Pick<PlatformImage, 'os' | 'architecture' | 'variant'>): string =>
  [os, architecture, variant].filter((part) => part !== '').join('/');

function document(mediaType: string, content: object): Manifest {
  const json = Buffer.from(JSON.stringify({ schemaVersion: 2, mediaType, ...content }));
  return { mediaType, json, digest: digestOf(json) };
}

const manifestOf = ({ config, layers }: PlatformImage): Manifest =>
  document(TYPES.manifest, {
    config: { mediaType: TYPES.config, digest: config?.digest, size: config?.size },
    layers: layers.map(({ digest, size }) => ({ mediaType: TYPES.layer, digest, size })),
  });

/** The first one has the image's digest. With several platforms, that is an index of the others. */
export function manifestsOf(platforms: readonly PlatformImage[]): [Manifest, ...Manifest[]] {
  const all = platforms.map((platform) => ({ platform, manifest: manifestOf(platform) }));
  if (all[0] !== undefined && all.length === 1) return [all[0].manifest];
  const manifests = all.map(({ platform: { architecture, os, variant }, manifest }) => ({
    mediaType: manifest.mediaType,
    digest: manifest.digest,
    size: manifest.json.length,
    platform: { architecture, os, ...(variant !== '' && { variant }) },
  }));
  return [document(TYPES.index, { manifests }), ...all.map(({ manifest }) => manifest)];
}
