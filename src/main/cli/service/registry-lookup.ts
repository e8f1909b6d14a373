/** Asks a registry about a tag, through this host's Docker Engine. */
import * as v from 'valibot';
import type { Manifest } from '../../../shared/client/image-digests.ts';
import { Platform } from '../../../shared/wire/gen/types.ts';
import { engineClient } from '../../../shared/host/docker/client.ts';

const LOOKUP_TIMEOUT_MS = 10_000;

const Distribution = v.object({
  Descriptor: v.object({ digest: v.pipe(v.string(), v.regex(/^\w+:[\da-f]+$/)) }),
  Platforms: v.nullish(v.array(v.object({ architecture: v.string(), os: v.string() })), []),
});

export type Lookup = {
  readonly socketPath: string;
  readonly image: string;
  /** Encoded credentials, or ''. */
  readonly auth: string;
  readonly timeoutMs?: number | undefined;
};

/** @throws Error with the registry's or the engine's reason */
export async function lookUp(lookup: Lookup): Promise<Manifest> {
  const { socketPath, image, auth, timeoutMs = LOOKUP_TIMEOUT_MS } = lookup;
  const answer = await engineClient({ socketPath, timeout: timeoutMs })
    .getImage(image)
    .distribution(auth === '' ? {} : { authconfig: { key: auth } })
    .catch((error: unknown) => {
      // dockerode closes the connection when the time is up.
      const isClosed = error instanceof Error && error.message === 'socket hang up';
      throw isClosed ? new Error(`no response within ${timeoutMs / 1000} s`) : error;
    });
  const { Descriptor, Platforms } = v.parse(Distribution, answer);
  const platforms = Platforms.map(({ architecture, os }) =>
    // 32-bit ARM nodes report their architecture under several names.
    Platform.create({ architecture: architecture === 'arm' ? '' : architecture, os }),
  );
  return { digest: Descriptor.digest, platforms };
}
