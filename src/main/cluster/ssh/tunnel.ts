/** A port on this host's loopback that leads to a port that another host can reach. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import type { SshAddress } from './address.ts';
import { configOf } from './config.ts';
import { type Exit, lastLines, sshFailure } from './failures.ts';
import { openSession, type Session } from './session.ts';

/** Each one is an ssh process. */
const CONNECTIONS_MAX = 64;

export type Tunnel = Disposable & { readonly port: number };

/**
 * @param target `HOST:PORT`, as seen from the remote host
 * @param onFailure called with the reason for each connection that ssh could not forward
 */
export async function openTunnel(
  address: SshAddress,
  target: string,
  onFailure: (reason: string) => void,
): Promise<Tunnel> {
  const { connectSeconds } = await configOf(address);
  const sessions = new Set<Session>();
  const server = createServer((client) => {
    const session = openSession(address, { forward: target, connectSeconds });
    sessions.add(session);
    client.on('error', () => client.destroy()).once('close', () => session.stream.destroy());
    client.pipe(session.stream).pipe(client);
    const onExit = (exit: Exit): void => {
      client.end();
      const wasOpen = sessions.delete(session);
      if (!wasOpen || exit.code === 0 || session.stream.bytesRead > 0) return;
      if (/open failed|open refused|forwarding (?:request )?failed/.test(exit.stderr)) {
        const detail = lastLines(exit.stderr, 1).join('');
        onFailure(`${detail}; check that the host's sshd has AllowTcpForwarding enabled`);
      } else if (exit.stderr !== '') onFailure(sshFailure(address, exit) ?? exit.stderr.trim());
    };
    void session.exited.then(onExit);
  });
  server.maxConnections = CONNECTIONS_MAX;
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const bound = server.address();
  assert(bound !== null && typeof bound === 'object');
  return {
    port: bound.port,
    [Symbol.dispose]: () => {
      server.close();
      for (const session of sessions) session.close();
      sessions.clear();
    },
  };
}
