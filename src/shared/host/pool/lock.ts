/** A lock between threads and processes. `worker_threads.locks` can grant one lock to two threads in Node 26. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { open } from 'node:fs/promises';

/**
 * Runs the work while it holds the kernel's lock on a file or directory. The lock belongs to the open file, so it
 * outlasts the `flock` program, and ends with this thread or process.
 * @param flags `a` creates a missing file
 */
export async function whileLocked<T>(
  path: string,
  flags: 'r' | 'a',
  work: () => Promise<T>,
): Promise<T> {
  await using file = await open(path, flags, 0o600);
  const flock = spawn('flock', ['3'], { stdio: ['ignore', 'ignore', 'ignore', file.fd] });
  await once(flock, 'exit');
  if (flock.exitCode !== 0)
    throw new Error(`cannot lock ${path}: flock ended with ${flock.exitCode ?? flock.signalCode}`);
  return await work();
}
