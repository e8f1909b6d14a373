/**
 * Passes named file descriptors over a Unix socket, which Node.js can do only for a child process. The descriptors
 * travel with spaces, and their names follow as a JSON array. Different versions of Skein exchange this format.
 */
import { once } from 'node:events';
import { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { loadFfi } from '../ffi.ts';
import { descriptorOf } from '../socket-options.ts';

const SOL_SOCKET = 1;
const SCM_RIGHTS = 1;
const SCM_MAX_FD = 253;
const MSG_NOSIGNAL = 0x4000;
const MSG_CMSG_CLOEXEC = 0x4000_0000;
/** The 32-bit words of a `cmsghdr`: two for its length, then its level and type. */
const HEADER_WORDS = 4;
const POLL_MS = 5;

const openLibc = () =>
  loadFfi().dlopen(null, {
    sendmsg: { arguments: ['i32', 'buffer', 'i32'], return: 'i64' },
    recvmsg: { arguments: ['i32', 'buffer', 'i32'], return: 'i64' },
    close: { arguments: ['i32'], return: 'i32' },
  }).functions;

let opened: ReturnType<typeof openLibc> | undefined;
const libc = () => (opened ??= openLibc());

/** A `msghdr` of 64-bit Linux. One allocation holds it and all that it points to, so no part is freed early. */
function createMessage(dataBytes: number, descriptors: number) {
  const at = { vector: 56, control: 72, data: 72 + 4 * (HEADER_WORDS + descriptors) };
  const memory = Buffer.from(new ArrayBuffer(at.data + dataBytes));
  const pointer = (offset: number): bigint => loadFfi().getRawPointer(memory) + BigInt(offset);
  const control = new Int32Array(memory.buffer, at.control, HEADER_WORDS + descriptors);
  const header = [0n, 0n, pointer(at.vector), 1n, pointer(at.control), BigInt(control.byteLength)];
  new BigUint64Array(memory.buffer, 0, header.length).set(header);
  new BigUint64Array(memory.buffer, at.vector, 2).set([pointer(at.data), BigInt(dataBytes)]);
  return { memory, control, data: memory.subarray(at.data) };
}

export const closeDescriptor = (fd: number): void => void libc().close(fd);

/** Ends the socket. After a failure the receiver gets no names, and reports that. */
export function sendDescriptors(socket: Socket, named: ReadonlyMap<string, number>): void {
  const fds = [...named.values()];
  while (fds.length > 0) {
    const batch = fds.splice(0, SCM_MAX_FD);
    const { memory, control, data } = createMessage(1, batch.length);
    control.set([control.byteLength, 0, SOL_SOCKET, SCM_RIGHTS, ...batch]);
    data.write(' ');
    if (libc().sendmsg(descriptorOf(socket), memory, MSG_NOSIGNAL) < 0)
      return void socket.destroy();
  }
  socket.end(JSON.stringify([...named.keys()]));
}

/** The caller owns the descriptors. */
export async function receiveDescriptors(
  path: string,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, number>> {
  // A read by Node.js would discard the descriptors.
  const socket = new Socket().pause();
  const fds: number[] = [];
  try {
    await once(socket.connect(path), 'connect');
    const names: readonly string[] = JSON.parse(await readToEnd(socket, fds, signal));
    if (names.length !== fds.length)
      throw new Error(`received ${fds.length} of ${names.length} file descriptors`);
    return new Map(fds.map((fd, at) => [names[at] ?? '', fd]));
  } catch (error) {
    for (const fd of fds) closeDescriptor(fd);
    throw error;
  } finally {
    socket.destroy();
  }
}

/** Resolves with the text, and adds the descriptors to `fds`. */
async function readToEnd(socket: Socket, fds: number[], signal: AbortSignal): Promise<string> {
  const chunks: Buffer[] = [];
  for (;;) {
    const { memory, control, data } = createMessage(4096, SCM_MAX_FD);
    const bytes = Number(libc().recvmsg(descriptorOf(socket), memory, MSG_CMSG_CLOEXEC));
    if (bytes === 0) return Buffer.concat(chunks).toString();
    if (bytes < 0) {
      signal.throwIfAborted();
      await sleep(POLL_MS);
    } else {
      const [controlBytes = 0] = control;
      fds.push(...control.subarray(HEADER_WORDS, controlBytes / 4));
      chunks.push(data.subarray(0, bytes));
    }
  }
}
