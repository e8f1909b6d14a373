/** Finds out whether a container's port replies to an HTTP request, with any status. */
import { connect } from 'node:net';

const REPLY_MS = 3000;
const REPLY_START = 'HTTP/';

const answersRequests = (host: string, port: number, request: string): Promise<boolean> =>
  new Promise((resolve) => {
    let start = '';
    const socket = connect({ host, port, signal: AbortSignal.timeout(REPLY_MS) });
    socket.setEncoding('latin1').write(request);
    socket.on('data', (text: string) => {
      start = (start + text).slice(0, REPLY_START.length);
      if (start.length < REPLY_START.length) return;
      resolve(start === REPLY_START);
      // The rest is read, because a reset would be an error in the server's log.
      socket.end();
    });
    socket.on('error', () => resolve(false)).on('close', () => resolve(false));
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
  const replies = await Promise.all(ports.map((port) => answersRequests(host, port, request)));
  return ports.filter((_, at) => replies[at]);
}
