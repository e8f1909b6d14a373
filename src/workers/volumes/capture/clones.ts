/** Copies files as reflinks, which share the blocks of the originals. */
import { lstatSync } from 'node:fs';
import { constants, copyFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { stampOf } from '../copy-reader.ts';
import { pathList } from '../pass.ts';
import { failureOf, run, runChecked } from '../programs.ts';
import { ancestorsOf, pathsIn, unlessGone } from '../survey.ts';

const CLONE = ['-a', '--reflink=always'];
/** Runs a program in a directory, with the paths of its input as further arguments. */
const FOR_PATHS = 'cd "$1" && shift && exec xargs -0 "$@" --';

/** Whether the file system has reflinks. The probe is written beside the directory. */
export async function canClone(root: string): Promise<boolean> {
  const [original, clone] = [join(dirname(root), 'probe'), join(dirname(root), 'probe-clone')];
  try {
    await writeFile(original, '0');
    return await copyFile(original, clone, constants.COPYFILE_FICLONE_FORCE).then(
      () => true,
      () => false,
    );
  } finally {
    await Promise.all([original, clone].map((path) => rm(path, { force: true })));
  }
}

export const cloneAll = (source: string, to: string, signal: AbortSignal): Promise<void> =>
  runChecked('cp', [...CLONE, '-T', '--', source, to], { signal });

/**
 * Clones a directory that is being written to. A file that cp misses, for whatever reason, is left to the pause.
 * False if some file cannot be cloned at all: btrfs refuses one that has copy-on-write turned off (`chattr +C`).
 */
export async function cloneLive(source: string, to: string, signal: AbortSignal): Promise<boolean> {
  const exit = await run('cp', [...CLONE, '-T', '--', source, to], { signal });
  if (exit.code === 0) return true;
  if (exit.code !== 1 || exit.errors.includes('No space left')) throw failureOf('cp', exit);
  return !exit.errors.includes('failed to clone');
}

/**
 * Clones these files and directories again. Returns a stamp that is later than all clones, or undefined if the
 * clone lacks a directory for them: a symbolic link in its place would lead out of the clone.
 */
export async function cloneChanges(
  source: string,
  to: string,
  paths: readonly string[],
  signal: AbortSignal,
): Promise<number | undefined> {
  const absolute = pathsIn(to);
  for (const directory of new Set(paths.flatMap(ancestorsOf))) {
    if (unlessGone(() => lstatSync(absolute(directory)))?.isDirectory() !== true) return undefined;
  }
  if (paths.length > 0) {
    const forPaths = (directory: string, ...command: string[]): Promise<void> =>
      runChecked('sh', ['-c', FOR_PATHS, 'sh', directory, ...command], {
        signal,
        input: pathList(paths),
      });
    await forPaths(to, 'rm', '-rf', '--one-file-system');
    await forPaths(source, 'cp', ...CLONE, '--parents', '-t', to);
  }
  for (const lastMs = await stampOf(to); ; await sleep(1, undefined, { signal })) {
    const stampMs = await stampOf(to);
    if (stampMs !== lastMs) return stampMs;
  }
}
