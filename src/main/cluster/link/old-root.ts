/** Bounds the life of a link that an earlier root CA has verified. Each end does so, because it cannot rely on the other (LNK67). */
import type { Socket } from 'node:net';

export const OLD_ROOT_MS = 3_600_000;

export function closeAfterOldRoot(socket: Socket): void {
  const timer = setTimeout(() => socket.destroy(), OLD_ROOT_MS).unref();
  socket.once('close', () => clearTimeout(timer));
}
