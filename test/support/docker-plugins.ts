/** `docker buildx` and `docker compose` on a test host. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { COMPOSE_DIRECTORY, hasCompose, NO_COMPOSE } from '../compose/docker-compose.ts';
import { BUILDX_DIRECTORY } from '../docker-clients/clients.ts';
import type { SshHost } from './ssh-hosts.ts';

export const COMPOSE_PLUGIN: string = join(COMPOSE_DIRECTORY, 'bin/docker-compose');

export function whyNoDockerPlugins(): string | undefined {
  if (!hasCompose()) return NO_COMPOSE;
  return existsSync(BUILDX_DIRECTORY)
    ? undefined
    : 'needs docker-buildx: run "npm test -- install"';
}

export async function installDockerPlugins(host: SshHost): Promise<void> {
  await host.sh(
    'mkdir -p .docker/cli-plugins; ln -s "$@" .docker/cli-plugins',
    join(BUILDX_DIRECTORY, 'docker-buildx'),
    COMPOSE_PLUGIN,
  );
}
