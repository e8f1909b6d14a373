/** Small operations on the files and directories of volumes. */
import { mkdir } from 'node:fs/promises';
import { runChecked } from './programs.ts';

const CLEAR_TIMEOUT_MS = 24 * 60 * 60_000;

/** Replaces the directory with an empty one. */
export async function clear(path: string): Promise<void> {
  const signal = AbortSignal.timeout(CLEAR_TIMEOUT_MS);
  await runChecked('rm', ['-rf', '--one-file-system', '--', path], { signal, lowPriority: true });
  await mkdir(path);
}
