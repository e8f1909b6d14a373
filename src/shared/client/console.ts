/** Logins to the web console. */
import { CODE_PARAMETER } from '../console/protocol.ts';
import { Code, hasCode } from '../rpc/errors.ts';
import type { GetListenerResponse } from '../wire/gen/console.ts';
import type { Cluster } from './cluster.ts';
import { ClientError } from './errors.ts';

export type ConsoleLogin = Omit<GetListenerResponse, 'problem'> & {
  /** Logs a browser on the manager's host in as an admin. It is valid once, for 60 s. */
  readonly url: string;
};

const LOOPBACK_OF: Readonly<Record<string, string>> = { '0.0.0.0': '127.0.0.1', '::': '::1' };

async function supported<T>(call: Promise<T>): Promise<T> {
  try {
    return await call;
  } catch (error) {
    if (!hasCode(error, Code.UNIMPLEMENTED)) throw error;
    throw new ClientError(
      'refused',
      'cannot manage console logins: the leader is a Docker Engine; run "skein takeover" first',
      { cause: error },
    );
  }
}

/**
 * @param user the name that events show for the session's changes
 * @throws ClientError `refused` if the manager's HTTP listener is closed
 */
export async function createConsoleLogin(cluster: Cluster, user: string): Promise<ConsoleLogin> {
  const { host: bound, port, tls, problem } = await supported(cluster.logins.GetListener({}));
  if (port === 0) throw new ClientError('refused', `cannot open the console: ${problem}`);
  const { code } = await supported(cluster.logins.CreateLoginCode({ user }));
  const named = LOOPBACK_OF[bound] ?? bound;
  const host = named.includes(':') ? `[${named}]` : named;
  const url = `${tls === 'none' ? 'http' : 'https'}://${host}:${port}/#${CODE_PARAMETER}=${code}`;
  return { url, host, port, tls };
}

/** Logs out every browser that a login code let in, and returns their number. */
export const endConsoleSessions = async (cluster: Cluster): Promise<number> =>
  (await supported(cluster.logins.EndSessions({ all: true }))).ended;
