/** The Docker CLI's context for a socket of Skein's. The Docker CLI writes its own files. */
import { run, RunError } from '../../../shared/host/run.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { pingEngine } from '../../base/kit/ping-engine.ts';
import { CommandError } from '../command-error.ts';
import { SKEIN_CONTEXT_DESCRIPTION } from './docker-config.ts';

const PING_TIMEOUT_MS = 10_000;

/** @throws CommandError unless a node serves Docker's API there */
export async function requireDockerApi(path: string): Promise<void> {
  const failure = await pingEngine(path, PING_TIMEOUT_MS);
  if (failure?.code === 'SKEIN') return;
  throw new CommandError(
    `cannot reach Skein's Docker API: ${failure?.reason ?? `a Docker Engine answers at ${path}`}. ` +
      'Start the node, or pass the value of its --listen-docker-api as --docker-socket',
  );
}

async function docker(...words: readonly string[]): Promise<string> {
  // With these, the Docker CLI needs no context of its own and does not save the choice of one.
  const { DOCKER_HOST: _host, DOCKER_CONTEXT: _context, ...env } = process.env;
  try {
    return await run('docker', ['context', ...words], { env, timeoutMs: 60_000 });
  } catch (error) {
    throw new CommandError(
      error instanceof RunError && error.failure === 'missing'
        ? 'cannot create the context: the Docker CLI is not installed. For other clients, use --env'
        : `cannot run "docker context ${words[0]}": ${whyOf(error)}`,
    );
  }
}

/** Creates the context, or updates the one that this command created before. @throws CommandError */
export async function saveDockerContext(name: string, host: string): Promise<void> {
  const listed = await docker('ls', '--format', '{{.Name}} {{.Description}}');
  const existing = listed.split('\n').find((line) => line.startsWith(`${name} `));
  if (existing !== undefined && existing !== `${name} ${SKEIN_CONTEXT_DESCRIPTION}`) {
    throw new CommandError(
      `cannot create the context ${name}: Docker has another context of that name. Choose a name with --name`,
    );
  }
  // The option is a line of CSV.
  const endpoint = `"host=${host.replaceAll('"', '""')}"`;
  const verb = existing === undefined ? 'create' : 'update';
  await docker(verb, '--description', SKEIN_CONTEXT_DESCRIPTION, '--docker', endpoint, '--', name);
}

export async function useDockerContext(name: string): Promise<void> {
  await docker('use', '--', name);
}
