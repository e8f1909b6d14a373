/** Finds out whether a container's port replies to an HTTP request, and with which status. */
import { connect } from 'node:net';
import type { PageRequest } from '../wire/gen/routes.ts';

const REPLY_MS = 3000;
const REPLY_START = 'HTTP/';
const UNTIL_STATUS = 'HTTP/1.1 200'.length;

/** The first characters of the reply; empty if fewer arrive. */
const startOfReply = (
  host: string,
  port: number,
  request: string,
  length: number,
): Promise<string> =>
  new Promise((resolve) => {
    let start = '';
    const socket = connect({ host, port, signal: AbortSignal.timeout(REPLY_MS) });
    socket.setEncoding('latin1').write(request);
    socket.on('data', (text: string) => {
      start = (start + text).slice(0, length);
      if (start.length < length) return;
      resolve(start);
      // The rest is read, because a reset would be an error in the server's log.
      socket.end();
    });
    socket.on('error', () => resolve('')).on('close', () => resolve(''));
  });

/**
 * Asks all ports at once, and returns those that have replied.
 *
 * @param site for the Host header. A service without a route gets none, because Redis logs that line as an attack.
 */
export async function replyingPorts(
  host: string,
  ports: readonly number[],
  site = '',
): Promise<number[]> {
  const request = `OPTIONS / HTTP/1.1\r\n${site && `Host: ${site}\r\nConnection: close\r\n`}\r\n`;
  const replies = await Promise.all(
    ports.map((port) => startOfReply(host, port, request, REPLY_START.length)),
  );
  return ports.filter((_, at) => replies[at] === REPLY_START);
}

/** Undefined without a reply in HTTP/1. */
export async function pageStatus(
  address: string,
  { port, host, path, scheme }: PageRequest,
): Promise<number | undefined> {
  const headers = `Host: ${host}\r\nX-Forwarded-Proto: ${scheme}\r\nConnection: close\r\n`;
  const request = `GET ${path} HTTP/1.1\r\n${headers}\r\n`;
  const start = await startOfReply(address, port, request, UNTIL_STATUS);
  return /^HTTP\/1\.\d \d{3}$/.test(start) ? Number(start.slice(-3)) : undefined;
}

export const isWorking = (status: number | undefined): boolean =>
  status !== undefined && status < 500;
