/** `--resolve-image`, and the lookup of tags through this host's Docker Engine with the user's logins. */
import { Flags } from '@oclif/core';
import type { ResolveOptions } from '../../../shared/client/image-digests.ts';
import { findEngine } from '../docker/engine.ts';
import { Logins } from './registry-auth.ts';

export const resolveImageFlag = Flags.option({
  description:
    'Pin image tags to digests: always, changed (only new or changed tags) or never (default: ' +
    'resolve new tags and tags that are already pinned)',
  options: ['always', 'changed', 'never'] as const,
})();

export type HostResolveOptions = ResolveOptions & {
  /** As `--engine-addr`; by default the engine that Docker's client would use. */
  readonly engineAddress?: string | undefined;
  readonly timeoutMs?: number;
};

export function withHostEngine(options: HostResolveOptions): ResolveOptions {
  const { warn, engineAddress, environment, timeoutMs } = options;
  const logins = new Logins(warn, environment);
  return {
    ...options,
    async findEngine() {
      const { isThere, description, socketPath } = await findEngine(engineAddress, environment);
      return {
        isThere,
        description,
        async lookUp(image, storedAuth) {
          const auth = logins.of(image) ?? storedAuth;
          const { lookUp } = await import('./registry-lookup.ts');
          return lookUp({ socketPath, image, auth, timeoutMs });
        },
      };
    },
  };
}
