/** Small operations on the files and directories of volumes. */
import { mkdir, opendir } from 'node:fs/promises';
import { ifExists } from '../../shared/host/files.ts';
import { runChecked } from './programs.ts';

const CLEAR_TIMEOUT_MS = 24 * 60 * 60_000;

/** Also true if the directory does not exist. */
export async function isEmpty(path: string): Promise<boolean> {
  await using directory = await ifExists(opendir(path));
  return directory === undefined || (await directory.read()) === null;
}

/** Replaces the directory with an empty one. */
export async function clear(path: string): Promise<void> {
  const signal = AbortSignal.timeout(CLEAR_TIMEOUT_MS);
  await runChecked('rm', ['-rf', '--one-file-system', '--', path], { signal, lowPriority: true });
  await mkdir(path);
}
