/** Finds the digest and the platforms of a tag (OCI distribution specification). */
import { createHash } from 'node:crypto';
import * as v from 'valibot';
import type { ResolveImageResponse } from '../../../../shared/wire/gen/registries.ts';
import { Platform } from '../../../../shared/wire/gen/types.ts';
import { parseBody, type RegistrySession } from './session.ts';

const MANIFEST_TYPES = [
  'application/vnd.oci.image.index.v1+json',
  'application/vnd.docker.distribution.manifest.list.v2+json',
  'application/vnd.oci.image.manifest.v1+json',
  'application/vnd.docker.distribution.manifest.v2+json',
].join(', ');

const Digest = v.pipe(v.string(), v.regex(/^sha256:[\da-f]{64}$/));
const Target = v.object({ architecture: v.string(), os: v.string() });
const Manifest = v.union([
  v.object({ manifests: v.array(v.object({ platform: v.optional(Target) })) }),
  v.object({ config: v.object({ digest: Digest }) }),
]);

export async function resolveTag(
  session: RegistrySession,
  tag: string,
  withPlatforms: boolean,
): Promise<ResolveImageResponse> {
  const path = `manifests/${tag}`;
  if (!withPlatforms) {
    // Docker Hub does not count a HEAD request against its limit on pulls.
    const { headers } = await session.request('HEAD', path, MANIFEST_TYPES);
    const digest = headers['docker-content-digest'];
    if (v.is(Digest, digest)) return { digest, platforms: [] };
  }
  const response = await session.request('GET', path, MANIFEST_TYPES);
  const digest = `sha256:${createHash('sha256').update(response.body).digest('hex')}`;
  const manifest = parseBody(Manifest, response, 'manifest');
  if (!withPlatforms) return { digest, platforms: [] };
  const targets =
    'manifests' in manifest
      ? manifest.manifests.flatMap(({ platform }) => platform ?? [])
      : [
          parseBody(
            Target,
            await session.request('GET', `blobs/${manifest.config.digest}`),
            'image',
          ),
        ];
  const platforms = targets
    // Attestations are listed with the platform unknown/unknown.
    .filter(({ os }) => os !== 'unknown')
    // 32-bit ARM nodes report their architecture under several names.
    .map(({ architecture, os }) =>
      Platform.create({ architecture: architecture === 'arm' ? '' : architecture, os }),
    );
  return { digest, platforms };
}
