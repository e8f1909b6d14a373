/** Finds out whether a container's ports answer in HTTP. */
import { connect } from 'node:net';

const ANSWER_MS = 5000;
/** Without a Host line, many servers answer before the application sees the request. Redis logs that line as an attack. */
const REQUEST = 'OPTIONS / HTTP/1.1\r\n\r\n';
const STATUS_START = 'HTTP/';

const answers = (host: string, port: number): Promise<boolean> =>
  new Promise((resolve) => {
    let start = '';
    const socket = connect({ host, port, signal: AbortSignal.timeout(ANSWER_MS) });
    socket.setEncoding('latin1').write(REQUEST);
    socket.on('data', (text: string) => {
      start = (start + text).slice(0, STATUS_START.length);
      if (start.length < STATUS_START.length) return;
      resolve(start === STATUS_START);
      // The rest is read, because a reset would be an error in the server's log.
      socket.end();
    });
    socket.on('error', () => resolve(false)).on('close', () => resolve(false));
  });

/** @param host the container's address */
export async function speaksHttp(host: string, ports: readonly number[]): Promise<boolean> {
  return (await Promise.all(ports.map((port) => answers(host, port)))).every(Boolean);
}
