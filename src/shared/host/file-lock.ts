/** A lock between threads and processes. `worker_threads.locks` can grant one lock to two threads in Node 26. */
import { type FileHandle, open } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { loadFfi } from './ffi.ts';

const EXCLUSIVE_WITHOUT_WAITING = 6;
const RETRY_MS = 100;

const openLibc = () =>
  loadFfi().dlopen(null, { flock: { arguments: ['i32', 'i32'], return: 'i32' } }).functions;

let libc: ReturnType<typeof openLibc> | undefined;

/** Waits for the kernel's lock on a file or directory. It ends when the handle is closed, also by a crash. */
export async function lockFile({ fd }: FileHandle, signal?: AbortSignal): Promise<void> {
  libc ??= openLibc();
  while (libc.flock(fd, EXCLUSIVE_WITHOUT_WAITING) !== 0)
    await sleep(RETRY_MS, undefined, { signal });
}

/** @param flags `a` creates a missing file */
export async function whileLocked<T>(
  path: string,
  flags: 'r' | 'a',
  work: () => Promise<T>,
): Promise<T> {
  await using file = await open(path, flags, 0o600);
  await lockFile(file);
  return await work();
}
