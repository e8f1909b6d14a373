/** Docker Compose, the reference for what a Compose file means. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { TEST_CACHE } from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';

export const COMPOSE_VERSION = '5.5.1';
export const COMPOSE_DIRECTORY: string = join(TEST_CACHE, `docker-compose-${COMPOSE_VERSION}`);
const PROGRAM = join(COMPOSE_DIRECTORY, 'bin', 'docker-compose');

export const hasCompose = (): boolean => existsSync(PROGRAM);

export const NO_COMPOSE: string = `docker-compose ${COMPOSE_VERSION} is not installed; install micromamba and run \`npm test -- install\` as root`;

export type Answer = { readonly json: string } | { readonly error: string };

/** Runs `docker-compose ARGS config` in `cwd`. It needs no engine, and is given a socket that does not exist. */
export function composeConfig(
  cwd: string,
  args: readonly string[],
  environment: Readonly<Record<string, string>>,
): Promise<Answer> {
  const env = { ...environment, DOCKER_HOST: `unix://${cwd}/none.sock` };
  const { promise, resolve, reject } = Promise.withResolvers<Answer>();
  execFile(
    PROGRAM,
    [...args, 'config', '--format', 'json'],
    { cwd, env },
    (error, json, stderr) => {
      if (error === null) resolve({ json });
      else if (typeof error.code !== 'number') reject(error);
      else resolve({ error: stderr.replaceAll(/^time=.*\n/gm, '').trim() });
    },
  );
  return promise;
}
