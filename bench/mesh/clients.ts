/** The client workloads of the mesh benchmark. Each returns how many operations it did. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { Variant } from './paths.ts';

const CLIENTS = 16;
const CHUNK = Buffer.alloc(1 << 16);

type Port = Pick<Variant, 'port'> & { readonly host?: string };

export async function open({ port, host = '127.0.0.1' }: Port): Promise<Socket> {
  const socket = connect({ port, host, noDelay: true });
  await once(socket, 'connect');
  return socket;
}

export async function exchange(socket: Socket): Promise<void> {
  socket.write('x');
  await once(socket, 'data');
}

/**
 * Opens `count` connections from several concurrent clients, and exchanges one byte on each before
 * closing it.
 */
export async function connections(variant: Port, count: number): Promise<number> {
  const client = async (): Promise<void> => {
    for (let made = 0; made < count / CLIENTS; made += 1) {
      const socket = await open(variant);
      await exchange(socket);
      socket.destroy();
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, client));
  return count;
}

export async function roundTrips(variant: Port, count: number): Promise<number> {
  const socket = await open(variant);
  for (let made = 0; made < count; made += 1) await exchange(socket);
  socket.destroy();
  return count;
}

/**
 * Sends `count` MiB to the echo server and reads them back, over `streams` concurrent connections.
 */
export async function megabytes(variant: Port, count: number, streams: number): Promise<number> {
  const bytes = Math.ceil((count << 20) / streams / CHUNK.length) * CHUNK.length;
  await Promise.all(Array.from({ length: streams }, () => stream(variant, bytes)));
  return count;
}

async function stream(variant: Port, bytes: number): Promise<void> {
  const socket = await open(variant);
  let left = bytes;
  const write = (): void => {
    while (left > 0) {
      left -= CHUNK.length;
      if (!socket.write(CHUNK)) return;
    }
  };
  socket.on('drain', write);
  const all = new Promise<void>((resolve) => {
    let got = 0;
    socket.on('data', (data) => (got += data.length) >= bytes && resolve());
  });
  write();
  await all;
  socket.destroy();
}
