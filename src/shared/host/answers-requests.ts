/** Finds out whether a container's ports answer in a request protocol: HTTP/1, HTTP/2 (as gRPC does) or FastCGI. */
import { connect } from 'node:net';

const ANSWER_MS = 5000;
const START_BYTES = 5;

const PROBES = [
  // Without a Host line, many servers answer before the application sees the request. Redis logs that line as an attack.
  'OPTIONS / HTTP/1.1\r\n\r\n',
  // FCGI_GET_VALUES, which runs no script. Its padding ends a line, so that Memcached replies at once.
  '\x01\x09\0\0\0\x11\x02\0\x0F\0FCGI_MPXS_CONNS\r\n',
  // The HTTP/2 preface and an empty SETTINGS frame, for a server that does not send its own first.
  'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0',
];

const isSettingsFrame = (start: string): boolean =>
  start.startsWith('\0\0') && start.endsWith('\x04\0');
const isGetValuesResult = (start: string): boolean => start.startsWith('\x01\x0A\0\0');

/** The first bytes of the reply; empty if there is none. */
const replyTo = (probe: string, host: string, port: number, signal: AbortSignal): Promise<string> =>
  new Promise((resolve) => {
    let start = '';
    const socket = connect({ host, port, signal });
    socket.setEncoding('latin1').write(probe, 'latin1');
    socket.on('data', (text: string) => {
      start = (start + text).slice(0, START_BYTES);
      if (start.length < START_BYTES) return;
      resolve(start);
      // The rest is read, because a reset would be an error in the server's log.
      socket.end();
    });
    socket.on('error', () => resolve(start)).on('close', () => resolve(start));
  });

/** Only a server that hangs up without a reply gets the next probe. */
async function answers(host: string, port: number): Promise<boolean> {
  const signal = AbortSignal.timeout(ANSWER_MS);
  for (const probe of PROBES) {
    const start = await replyTo(probe, host, port, signal);
    if (start !== '' || signal.aborted)
      return start === 'HTTP/' || isSettingsFrame(start) || isGetValuesResult(start);
  }
  return false;
}

/** @param host the container's address */
export async function answersRequests(host: string, ports: readonly number[]): Promise<boolean> {
  return (await Promise.all(ports.map((port) => answers(host, port)))).every(Boolean);
}
