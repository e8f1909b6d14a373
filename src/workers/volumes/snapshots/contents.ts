/** Reads all of a snapshot, in other processes. btrfs checks each block that it reads against its checksum. */
import { createHash } from 'node:crypto';
import { stat } from 'node:fs/promises';
import { failureOf, run, type RunOptions } from '../programs.ts';

/** The digest of a snapshot with a block that is damaged. */
export const UNREADABLE = 'unreadable';

/** Both ends of a transfer must print the same for equal trees. A directory's size depends on its history. */
const DESCRIBE = String.raw`
find . -type d -printf '%p\t%m %U %G\0' -o -printf '%p\t%y %m %U %G %s %n %T@ %l\0' | sort -z
find . -type f -print0 | sort -z | xargs -0r b2sum -z --`;
const READ = 'find . -type f -print0 | xargs -0r cat -- >/dev/null';
const EVICT = 'find . -type f -print0 | xargs -0r -I {} dd if={} iflag=nocache count=0 status=none';
const IDLE = ['chrt', '--idle', '0', 'ionice', '--class', '3'];

export type Priority = 'normal' | 'low' | 'idle';

/** False if a block is damaged. */
async function read(
  path: string,
  script: string,
  priority: Priority,
  options: RunOptions,
): Promise<boolean> {
  // With a socket as its input, bash would run .bashrc, whose output would be part of the digest.
  const bash = ['bash', '--norc', '-e', '-o', 'pipefail', '-c'];
  const shell = [...bash, `cd "$1"\n${script}`, 'bash', path];
  const [program = '', ...args] = [...(priority === 'idle' ? IDLE : []), ...shell];
  const exit = await run(program, args, { ...options, lowPriority: priority === 'low' });
  // A snapshot that was deleted meanwhile may have seemed empty.
  await stat(path);
  if (exit.code === 0) return true;
  if (/: Input\/output error$/m.test(exit.errors)) return false;
  throw failureOf(program, exit);
}

/** Of all names, types, owners, modes, link targets and contents, and of the files' times and numbers of links. */
export async function digestOf(
  path: string,
  priority: Priority,
  signal: AbortSignal,
): Promise<string> {
  const hash = createHash('sha256');
  const onOutput = (text: string): void => void hash.update(text, 'latin1');
  const isRead = await read(path, DESCRIBE, priority, { signal, onOutput });
  return isRead ? hash.digest('base64') : UNREADABLE;
}

export const isReadable = (path: string, signal: AbortSignal): Promise<boolean> =>
  read(path, READ, 'normal', { signal });

/** For a directory whose files may be in the page cache. It runs a program for each file. */
export const isReadableFromDisk = (path: string, signal: AbortSignal): Promise<boolean> =>
  read(path, `${EVICT}\n${READ}`, 'normal', { signal });

/** In seconds with nine decimals, as `touch` takes it. */
export async function modifiedOf(path: string): Promise<string> {
  const { mtimeNs } = await stat(path, { bigint: true });
  const digits = String(mtimeNs < 0n ? -mtimeNs : mtimeNs).padStart(10, '0');
  return `${mtimeNs < 0n ? '-' : ''}${digits.slice(0, -9)}.${digits.slice(-9)}`;
}

/**
 * `btrfs receive` creates each file in the volume's root before it renames it, so every file would inherit the
 * root's default ACL (VND37).
 */
export async function hasAcl(root: string, signal: AbortSignal): Promise<boolean> {
  let line = '';
  const exit = await run('ls', ['-ldn', '--', root], {
    signal,
    onOutput: (text) => (line += text),
  });
  if (exit.code !== 0) throw failureOf('ls', exit);
  return /^d\S{9}\+/.test(line);
}
