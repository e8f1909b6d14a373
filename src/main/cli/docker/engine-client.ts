/** The commands' client for a Docker Engine. dockerode is slow to load, so commands import this lazily. */
import Docker from 'dockerode';
import { withApiVersion } from '../../../shared/kit/engine-api-version.ts';
import { withoutVariables } from '../../../shared/kit/without-variables.ts';

/** dockerode would let $DOCKER_HOST win over the options, and require the files of $DOCKER_CERT_PATH. */
export const engineClient = (options: Docker.DockerOptions): Docker =>
  withApiVersion(withoutVariables(process.env, 'DOCKER_', () => new Docker(options)));
