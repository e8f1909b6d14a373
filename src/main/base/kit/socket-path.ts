/** Prepares the path of a Unix socket for listening. */
import { lstat, mkdir, rm } from 'node:fs/promises';
import net from 'node:net';
import { dirname } from 'node:path';

/** Linux keeps a socket's path in 108 bytes, with a zero at the end. */
export const SOCKET_PATH_BYTES_MAX = 107;

function answers(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = net.createConnection({ path });
    probe.once('connect', () => resolve(true));
    probe.once('error', () => resolve(false));
    probe.once('close', () => resolve(false));
    probe.once('connect', () => probe.destroy());
  });
}

/** Makes way for a new socket file, but never removes anything else. */
async function removeStale(path: string, what: string): Promise<void> {
  const found = await lstat(path).catch(() => undefined);
  if (found === undefined) return;
  if (!found.isSocket()) throw new Error(`${path} exists and is not a socket`);
  if (await answers(path)) throw new Error(`${what} ${path} is in use`);
  await rm(path);
}

/**
 * Creates the directory, and removes a socket that a dead process left behind.
 *
 * @param what names the socket in errors
 * @throws when another process answers on the socket, or the path is too long
 */
export async function prepareSocketPath(path: string, what: string): Promise<void> {
  if (Buffer.byteLength(path) > SOCKET_PATH_BYTES_MAX) {
    throw new Error(`${what} path is longer than ${SOCKET_PATH_BYTES_MAX} bytes: ${path}`);
  }
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await removeStale(path, what);
}
