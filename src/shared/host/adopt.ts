/**
 * Takes over a connection that the main thread accepted. Node cannot transfer a Unix socket between threads, and
 * each thread closes its own descriptor, so the C library makes a duplicate.
 */
import { Socket } from 'node:net';

const F_DUPFD_CLOEXEC = 1030;
/** libuv never closes the three standard descriptors. */
const LOWEST_FD = 3;

function openLibc() {
  // The module's ExperimentalWarning would be a line of plain text in the node's JSON log.
  const { emitWarning } = Object.getOwnPropertyDescriptors(process);
  process.emitWarning = () => undefined;
  try {
    return process.getBuiltinModule('node:ffi').dlopen(null, {
      fcntl: { arguments: ['i32', 'i32', 'i32'], return: 'i32' },
    });
  } finally {
    Object.defineProperty(process, 'emitWarning', emitWarning);
  }
}

const libc = openLibc();

/** Undefined if the process has no descriptor left. */
export function adopt(fd: number): Socket | undefined {
  const own = libc.functions.fcntl(fd, F_DUPFD_CLOEXEC, LOWEST_FD);
  if (own < 0) return undefined;
  return new Socket({ fd: own, readable: true, writable: true, allowHalfOpen: true });
}
