/** Reads the kernel's mount tables. */
import { readdir, readFile, readlink } from 'node:fs/promises';

export type MountEntry = {
  /** The path within its file system that is mounted. */
  readonly root: string;
  readonly mountPoint: string;
  /** Whether mounts below it propagate to its copies. */
  readonly isShared: boolean;
  /** The mount is read-only, and its file system is not. */
  readonly isReadOnlyView: boolean;
};

const unescaped = (field: string): string =>
  field.replaceAll(/\\([0-7]{3})/g, (_, octal: string) =>
    String.fromCodePoint(Number.parseInt(octal, 8)),
  );

/** The entries of a `mountinfo` file. Later entries cover earlier ones. */
const parseMounts = (text: string): readonly MountEntry[] =>
  text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => {
      const [ofMount = [], ofFileSystem = []] = line.split(' - ').map((part) => part.split(' '));
      const [root = '', mountPoint = '', options = '', ...tags] = ofMount.slice(3);
      const isReadOnlyView = options.startsWith('ro') && ofFileSystem[2]?.startsWith('rw') === true;
      const isShared = tags.some((tag) => tag.startsWith('shared:'));
      return { root: unescaped(root), mountPoint: unescaped(mountPoint), isShared, isReadOnlyView };
    });

export const ownMounts = async (): Promise<readonly MountEntry[]> =>
  parseMounts(await readFile('/proc/self/mountinfo', 'utf8'));

/** The process has exited, or is one that even root may not inspect. */
const UNREADABLE: ReadonlySet<unknown> = new Set(['ENOENT', 'ESRCH', 'EINVAL', 'EACCES', 'EPERM']);

/** The mounts of all mount namespaces that have a process. */
export async function* allMounts(): AsyncGenerator<MountEntry, void> {
  const seen = new Set<string>();
  for (const pid of (await readdir('/proc')).filter((name) => /^\d+$/.test(name))) {
    try {
      const namespace = await readlink(`/proc/${pid}/ns/mnt`);
      if (seen.has(namespace)) continue;
      yield* parseMounts(await readFile(`/proc/${pid}/mountinfo`, 'utf8'));
      seen.add(namespace);
    } catch (error) {
      if (!(error instanceof Error && 'code' in error && UNREADABLE.has(error.code))) throw error;
    }
  }
}
