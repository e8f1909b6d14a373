/** The greeting with which a node opens a link. */
import type { Socket } from 'node:net';
import { LinkHello } from '../../../shared/wire/gen/link.ts';
import { FrameReader } from '../rpc/frames.ts';

export const HELLO_LIMITS = { bytesMax: 4096, timeoutMs: 10_000 } as const;

export const VERSION = /^[\w.+-]{1,64}$/;

/** Reads the greeting. Rejects, and destroys the socket, if it is late, too long or malformed. */
export async function readHello(socket: Socket): Promise<LinkHello> {
  const { promise, resolve, reject } = Promise.withResolvers<LinkHello>();
  const reader = new FrameReader(HELLO_LIMITS.bytesMax);
  const onData = (chunk: Buffer): void => {
    try {
      const [message, ...more] = reader.push(chunk);
      if (message === undefined) return;
      if (more.length > 0 || reader.partial) throw new Error('data follows the greeting');
      const hello = LinkHello.decode(message);
      if (!VERSION.test(hello.version)) throw new Error('the greeting has no valid version');
      resolve(hello);
    } catch (error) {
      reject(error);
    }
  };
  const onClose = (): void => reject(new Error('the connection was closed'));
  const timer = setTimeout(() => reject(new Error('no greeting in time')), HELLO_LIMITS.timeoutMs);
  socket.on('data', onData).once('close', onClose);
  try {
    return await promise;
  } catch (error) {
    socket.destroy();
    throw error;
  } finally {
    clearTimeout(timer);
    socket.off('data', onData).off('close', onClose);
  }
}
