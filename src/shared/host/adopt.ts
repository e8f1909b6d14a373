/**
 * Takes over a connection that the main thread accepted. Node cannot transfer a Unix socket between threads, and
 * each thread closes its own descriptor, so the C library makes a duplicate.
 */
import { Socket } from 'node:net';
import { loadFfi } from './ffi.ts';

const F_DUPFD_CLOEXEC = 1030;
/** libuv never closes the three standard descriptors. */
const LOWEST_FD = 3;

const libc = loadFfi().dlopen(null, {
  fcntl: { arguments: ['i32', 'i32', 'i32'], return: 'i32' },
});

/** Undefined if the process has no descriptor left. */
export function adopt(fd: number): Socket | undefined {
  const own = libc.functions.fcntl(fd, F_DUPFD_CLOEXEC, LOWEST_FD);
  if (own < 0) return undefined;
  return new Socket({ fd: own, readable: true, writable: true, allowHalfOpen: true });
}
