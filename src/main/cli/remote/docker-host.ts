/** The address at which the Docker CLI reaches a remote manager's Docker API. */
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import { sshAddress } from '../../cluster/ssh/address.ts';
import { runScript } from '../../cluster/ssh/script.ts';
import { CommandError } from '../command-error.ts';
import { withRemote } from '../connection.ts';
import { remoteOf } from './selection.ts';

/**
 * The Docker CLI runs `docker system dial-stdio` on the host, without sudo, so the check runs the same way.
 *
 * @param dockerSocket the path on the manager, if it is not beside the control socket
 */
export async function remoteDockerHost(
  socket: string,
  dockerSocket: string | undefined,
): Promise<string> {
  const address = await withRemote(await remoteOf(socket), async (_, reached) => reached().address);
  const words = [
    address.socket === undefined ? '--context=default' : `--socket=${address.socket}`,
    ...(dockerSocket === undefined ? [] : [`--docker-socket=${dockerSocket}`]),
  ];
  const output = await runScript(
    address,
    `command -v docker >/dev/null || { echo 'the host needs the Docker CLI for this' >&2; exit 1; }
skein context docker --env ${words.map(shellQuote).join(' ')}`,
    { action: "reach Skein's Docker API without sudo", asRoot: false },
  );
  const path = /^export DOCKER_HOST=unix:\/\/(\/\S+)$/m.exec(output)?.[1];
  if (path === undefined) {
    throw new CommandError(
      `cannot use the Docker API of ${address.text}: its socket's path has special characters`,
    );
  }
  return sshAddress(address.text.replace(/^(ssh:\/\/[^/]+).*$/i, '$1') + path).text;
}
