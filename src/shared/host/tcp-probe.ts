/** Tests a path with a TCP handshake. The other host's kernel answers it, however busy its processes are. */
import { connect } from 'node:net';

/** Nothing listens on the discard port, so a container's kernel refuses the probe and its program never sees it. */
export const DISCARD_PORT = 9;

export type ProbeTarget = {
  readonly host: string;
  readonly port: number;
  readonly localAddress?: string | undefined;
};

/** `unsent` says nothing about the path: this host lacks the source address or a socket. */
export type ProbeResult = 'open' | 'refused' | 'silent' | 'unsent';

const RESULTS: Readonly<Record<string, ProbeResult>> = {
  ECONNREFUSED: 'refused',
  EADDRNOTAVAIL: 'unsent',
  EADDRINUSE: 'unsent',
  EMFILE: 'unsent',
  ENFILE: 'unsent',
};

export const isAnswer = (result: ProbeResult): boolean => result === 'open' || result === 'refused';

export const probeTcp = (target: ProbeTarget, timeoutMs: number): Promise<ProbeResult> =>
  new Promise((resolve) => {
    const socket = connect({ ...target, timeout: timeoutMs });
    const finish = (result: ProbeResult): void => {
      socket.destroy();
      resolve(result);
    };
    socket.on('connect', () => finish('open'));
    socket.on('timeout', () => finish('silent'));
    socket.on('error', ({ code = '' }: NodeJS.ErrnoException) => finish(RESULTS[code] ?? 'silent'));
  });
