/** Both ends of the request with which the leader updates the tables of a node whose daemon is away (AWAY3). */
import type { ServerHttp2Stream } from 'node:http2';
import { TLSSocket } from 'node:tls';
import { PushedTables } from '../../wire/gen/routes.ts';
import type { PeerSession } from './peer-session.ts';

export const TABLES_PATH = '/tables';

const MANAGER_ROLE = 'swarm-manager';

/** Returns false if the node's daemon follows a leader itself. */
export type TakeTables = (tables: PushedTables) => boolean;

/** Rejects unless the node has applied the encoded `PushedTables`. */
export function postTables(session: PeerSession, bytes: Uint8Array): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const stream = session.request(TABLES_PATH, { 'content-length': bytes.length });
  stream.on('error', reject).on('close', () => reject(new Error('the connection was closed')));
  stream.on('response', ({ ':status': status }) => {
    if (status === 200) resolve();
    else reject(new Error(`the node answered with status ${status}`));
  });
  stream.resume().end(bytes);
  return promise;
}

export function isFromManager({ session }: ServerHttp2Stream): boolean {
  const socket = session?.socket;
  return socket instanceof TLSSocket && socket.getPeerCertificate().subject.OU === MANAGER_ROLE;
}

/** Resolves with the status of the response. */
export async function receiveTables(
  stream: ServerHttp2Stream,
  length: number,
  take: TakeTables,
): Promise<number> {
  if (!isFromManager(stream)) return 403;
  try {
    const chunks = await Array.fromAsync<Buffer>(stream.iterator({ destroyOnReturn: false }));
    const bytes = Buffer.concat(chunks);
    // A message that was cut off between two fields would still decode.
    if (bytes.length !== length) return 400;
    return take(PushedTables.decode(bytes)) ? 200 : 409;
  } catch {
    return 400;
  }
}
