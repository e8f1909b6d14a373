/** The modes and owners with which a directory's entries are sent (REM18). */
import { statSync } from 'node:fs';
import { type ArchiveEntry, type Outline, parentOf } from '../../../shared/host/file-archive.ts';
import { DEFAULT_ORIGIN, type Origin } from '../../../shared/model/data/sent-archives.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { type BindSource, isWriter, projectOf } from './bind-sources.ts';
import { reading } from './local-files.ts';

/** Docker Desktop lets any user use a shared directory, so its owner means nothing there. */
export const HAS_OWNERS = process.platform === 'linux';

const GROUP_WRITES = 0o020;
/** The write permissions of the group and of others, set-group-ID and sticky. */
const SHARING = 0o3022;

/** Whether a writer may start as root and continue as a user whom nothing on this machine names. */
export const needsAnyUser = ({ uses }: BindSource): boolean =>
  !HAS_OWNERS &&
  uses.some((use) => isWriter(use) && /^(?:0|root)?(?::|$)/.test(containerOf(use.spec).user));

/** A private file or directory stays private. */
const forAnyUser = (mode: number): number => ((mode & 0o004) === 0 ? mode : mode | 0o022);

/** @throws Unsendable */
export function originAt(source: BindSource): Origin {
  const stats = reading(source.name, () => statSync(source.path, { throwIfNoEntry: false }));
  const { uid, gid } = (HAS_OWNERS && stats) || DEFAULT_ORIGIN;
  const mode = (stats ?? DEFAULT_ORIGIN).mode & 0o777;
  return { uid, gid, mode: needsAnyUser(source) ? forAnyUser(mode) : mode };
}

/**
 * Git stores neither owners nor who else may write, so another checkout must not undo those. An entry that is as this
 * machine creates them, which the project's directory shows, keeps what was deployed.
 */
export function withAccess(
  source: BindSource,
  entries: readonly ArchiveEntry[],
  deployed: Outline,
): readonly ArchiveEntry[] {
  const before = new Map(deployed.map((entry) => [entry.path, entry]));
  const usual = (statSync(projectOf(source), { throwIfNoEntry: false })?.mode ?? 0) & GROUP_WRITES;
  const isForAnyUser = needsAnyUser(source);
  return entries.map((entry) => {
    const { kind, mode, path, ignoredAs } = entry;
    const old = before.get(path);
    // Programs such as MySQL skip a configuration file that anyone can write to.
    const isData = kind === 'directory' || ignoredAs !== undefined;
    const firstMode = isForAnyUser && isData ? forAnyUser(mode) : mode;
    if (old?.kind !== kind) return { ...entry, mode: firstMode };
    const bits = isData ? SHARING : GROUP_WRITES;
    const isUsual = (mode & (SHARING | 0o004)) === (usual | 0o004) && entry.owner === undefined;
    const isKept = isUsual && (old.mode & SHARING & ~bits) === 0;
    const ownMode = old.mode === firstMode ? firstMode : mode;
    const owner = entry.owner ?? old.owner;
    return {
      ...entry,
      mode: isKept ? (mode & ~bits) | (old.mode & bits) : ownMode,
      ...(owner && { owner }),
    };
  });
}

/** The entries as version 0.3 sent them. */
export function inOlderForm(entries: readonly ArchiveEntry[]): readonly ArchiveEntry[] {
  const users = new Map(entries.slice(1).map(({ path, owner }) => [path, owner?.uid]));
  return entries.map(({ path, kind, mode, data, owner }) => ({
    path,
    kind,
    mode: mode & ((mode & 0o002) === 0 ? 0o755 : 0o777),
    data,
    ...(owner?.uid !== undefined && users.get(path) !== users.get(parentOf(path)) && { owner }),
  }));
}
