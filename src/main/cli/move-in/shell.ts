/** Gets a root shell on the host of a Compose project. No node has a call that stops other containers (MOVE5). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import type { OldContainer } from '../../../shared/client/deploy/move-in/project.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import { run, RunError } from '../../../shared/host/run.ts';
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import { runScript } from '../../cluster/ssh/script.ts';
import { findEngine } from '../docker/engine.ts';
import { Locator } from '../hosts/locate.ts';
import { isRemoteSocket, remoteOf } from '../remote/selection.ts';

/**
 * Returns the script's output. The script stops at the first command that fails.
 *
 * @param action completes "cannot ..."
 * @throws ClientError
 */
export type Shell = (action: string, script: string, input?: string) => Promise<string>;

/** A copy takes as long as it takes. */
const DAY_MS = 86_400_000;
const ERROR_LINES = 3;

async function localShell(): Promise<Shell | string> {
  if (process.getuid?.() !== 0) return 'this command does not run as root';
  const { isThere, description, socketPath } = await findEngine(undefined);
  if (!isThere) return description;
  const { DOCKER_CONTEXT: _context, DOCKER_TLS_VERIFY: _tls, ...inherited } = process.env;
  const env = { ...inherited, LC_ALL: 'C', DOCKER_HOST: `unix://${socketPath}` };
  return async (action, script, input = '') => {
    try {
      return await run('sh', ['-ec', script], { env, input, timeoutMs: DAY_MS });
    } catch (error) {
      if (!(error instanceof RunError)) throw error;
      const causes = (error.stderr || error.message).split('\n').slice(-ERROR_LINES);
      throw new ClientError('failed', [`cannot ${action}:`, ...causes]);
    }
  };
}

/** A node with its own state directory is not found, but may be on a host of the context. */
async function sshShells(cluster: Cluster, socket: string, nodeId: string): Promise<Shell[]> {
  const node = (await cluster.control.ListNodes({})).nodes.find(({ id }) => id === nodeId);
  const found = node && (await (await Locator.of(socket)).find(node)).address;
  return (found === undefined ? (await remoteOf(socket)).addresses : [found]).map(
    (at) => (action, script, input) => runScript(at, script, { action, input, asRoot: true }),
  );
}

/** Resolves with the cause if there is none. The container's ID proves that a shell has the right engine. */
export async function shellBeside(
  cluster: Cluster,
  socket: string,
  { id, name, nodeId }: OldContainer,
): Promise<Shell | string> {
  const shells = isRemoteSocket(socket)
    ? await sshShells(cluster, socket, nodeId)
    : [await localShell()];
  let cause = '';
  for (const shell of shells) {
    if (typeof shell === 'string') return shell;
    try {
      await shell(`find container ${name}`, `docker container inspect -- ${shellQuote(id)}`);
      return shell;
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      cause ||= error.message.replaceAll('\n', ' ');
    }
  }
  return cause;
}
