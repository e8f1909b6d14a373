/** Runs `btrfs send` or `btrfs receive` on a connection, and hashes what passes (VND46). */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import type { Duplex } from 'node:stream';
import { STALL_MS } from '../pass.ts';
import { failureOf, run, type RunOptions } from '../programs.ts';

type Options = Pick<RunOptions, 'signal' | 'lowPriority'>;

/** The other end has stopped reading, and knows why. */
export class StreamClosedError extends Error {
  constructor() {
    super('the connection was closed');
  }
}

/** `btrfs` is in /usr/sbin on some distributions. */
const btrfsWith = (redirection: string, args: readonly string[]): string[] => [
  '-c',
  `PATH=$PATH:/usr/sbin:/sbin; exec btrfs -q "$@" ${redirection} 3>&-`,
  'sh',
  ...args,
];

/** Resolves with the hash when the receiver has ended the connection. */
export async function sendStream(
  { path, parent }: { readonly path: string; readonly parent: string | undefined },
  connection: Duplex,
  { signal: outer, onBytes, ...options }: Options & { readonly onBytes: (bytes: number) => void },
): Promise<string> {
  const stopped = new AbortController();
  const signal = AbortSignal.any([outer, stopped.signal]);
  using stall = setTimeout(() => {
    stopped.abort(new Error(`the copy made no progress for ${STALL_MS / 1000}s`));
  }, STALL_MS);
  const onClosed = (): void => stopped.abort(new StreamClosedError());
  connection.once('end', onClosed).once('close', onClosed).resume();
  const hash = createHash('sha256');
  let bytes = 0;
  const onSocket = (socket: Duplex): void => {
    // The exit code reports it.
    socket.on('error', () => socket.destroy());
    socket.on('data', (chunk: Buffer) => {
      hash.update(chunk);
      stall.refresh();
      onBytes((bytes += chunk.length));
    });
    socket.pipe(connection, { end: false });
  };
  try {
    const args = ['send', ...(parent === undefined ? [] : ['-p', parent]), path];
    const exit = await run('sh', btrfsWith('>&3', args), { ...options, signal, onSocket });
    if (exit.code !== 0) throw failureOf('btrfs', exit);
    connection.end();
    if (!signal.aborted) await once(signal, 'abort');
    if (!(signal.reason instanceof StreamClosedError)) throw signal.reason;
    return hash.digest('base64');
  } finally {
    connection.destroy();
  }
}

/**
 * Receives into a subvolume, and returns the hash. With `--chroot` alone, btrfs would still look for the parent and for the
 * sources of clones in the whole pool; `-m` confines that too.
 */
export async function receiveStream(
  inbox: string,
  connection: Duplex,
  options: Options,
): Promise<string> {
  const hash = createHash('sha256');
  const onSocket = (socket: Duplex): void => {
    // The exit code reports it.
    socket.on('error', () => socket.destroy()).resume();
    connection.on('data', (chunk: Buffer) => hash.update(chunk));
    const hangUp = (): void => void socket.end();
    connection.once('end', hangUp).once('close', hangUp).pipe(socket, { end: false });
    if (connection.destroyed) hangUp();
  };
  const args = ['receive', '--chroot', '-m', inbox, inbox];
  const ignores = /^(?:Chroot to|At subvol|At snapshot) /;
  const exit = await run('sh', btrfsWith('<&3', args), { ...options, onSocket, ignores });
  if (exit.code !== 0) throw failureOf('btrfs', exit);
  return hash.digest('base64');
}
