/**
 * The Unix sockets on which threads offer their listeners to a successor, one for each thread that is not retired.
 * Their names begin with the process ID, from which `cluster upgrade` learns which builds accept connections.
 */
import { randomUUID } from 'node:crypto';
import { closeSync, constants, openSync } from 'node:fs';
import { open, readdir, rm } from 'node:fs/promises';
import { createServer } from 'node:net';
import { codeOf } from '../../kit/why.ts';
import { closeDescriptor, receiveDescriptors, sendDescriptors } from './pass-descriptors.ts';

const ANSWER_MS = 10_000;

export type OfferPlace = { readonly directory: string; readonly thread: 'mesh' | 'edge' };

/** The path of a Unix socket has at most 107 bytes, which a state directory may exceed. */
const shortPath = (directoryFd: number, name: string): string =>
  `/proc/self/fd/${directoryFd}/${name}`;

/** Returns the function that ends the offer. */
export function offer(
  { directory, thread }: OfferPlace,
  descriptors: () => ReadonlyMap<string, number>,
  onError: (error: Error) => void,
): () => void {
  const directoryFd = openSync(directory, constants.O_DIRECTORY);
  const server = createServer((socket) => {
    socket.on('error', () => socket.destroy());
    sendDescriptors(socket, descriptors());
  });
  server.on('error', onError).once('close', () => closeSync(directoryFd));
  server.listen(shortPath(directoryFd, `${process.pid}.${randomUUID()}.${thread}.listeners`));
  return () => void server.close();
}

/** Adds the offered descriptors to `taken`, and removes the sockets of threads that have died. */
export async function takeOffers(
  { directory, thread }: OfferPlace,
  taken: Map<string, number>,
): Promise<void> {
  await using handle = await open(directory, constants.O_DIRECTORY);
  for (const file of await readdir(directory)) {
    if (!file.endsWith(`.${thread}.listeners`)) continue;
    for (const [name, fd] of await takeOffer(shortPath(handle.fd, file))) {
      if (taken.getOrInsert(name, fd) !== fd) closeDescriptor(fd);
    }
  }
}

async function takeOffer(path: string): Promise<ReadonlyMap<string, number>> {
  try {
    return await receiveDescriptors(path, AbortSignal.timeout(ANSWER_MS));
  } catch (error) {
    if (codeOf(error) !== 'ECONNREFUSED' && codeOf(error) !== 'ENOENT') throw error;
    await rm(path, { force: true });
    return new Map();
  }
}
