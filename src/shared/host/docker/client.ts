/** The client for a Docker Engine. dockerode is slow to load, so most commands import this lazily. */
import Docker from 'dockerode';
import { type Versioned, withApiVersion } from '../../kit/engine-api-version.ts';
import { withoutVariables } from '../../kit/without-variables.ts';

export type EngineClient = Docker & Versioned;

/** dockerode would let $DOCKER_HOST win over the options, and require the files of $DOCKER_CERT_PATH. */
export const engineClient = (options: Docker.DockerOptions): EngineClient =>
  withApiVersion(withoutVariables(process.env, 'DOCKER_', () => new Docker(options)));

/**
 * By default dockerode repeats the whole body in the query string, where the engine's debug log and proxies record
 * the environment variables.
 */
export function createContainer(
  docker: Docker,
  options: Docker.ContainerCreateOptions,
): Promise<Docker.Container> {
  const { name, platform, abortSignal: _, ...body } = options;
  const split = { ...options, _query: { name, ...(platform && { platform }) }, _body: body };
  return docker.createContainer(split);
}
