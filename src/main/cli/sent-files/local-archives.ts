/** Packs a directory or a large file of this machine, and turns the archive into secrets (REM12). */
import { SENT_LABEL } from '../../../shared/client/deploy/versions.ts';
import {
  type ArchiveEntry,
  type Outline,
  outlineOf,
  packedMsOf,
  withCarried,
} from '../../../shared/host/file-archive.ts';
import { bytesEqual, deepEqual } from '../../../shared/kit/deep-equal.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';
import { ARCHIVE_LIMITS, partTarget } from '../../../shared/model/data/sent-archives.ts';
import type { DesiredPayload } from '../../../shared/stack/cluster-file.ts';
import type { SentChanges } from '../../../shared/wire/gen/consequences.ts';
import { SecretReference } from '../../../shared/wire/gen/types.ts';
import { namesText } from '../present/plan.ts';
import { type Part, stableParts, wholeParts } from './archive-parts.ts';
import { type BindSource, type BindUse, secretNameOf } from './bind-sources.ts';
import { archivesIn, carriedFrom } from './carried-archives.ts';
import type { GitIgnores } from './git-ignores.ts';
import { inOlderForm, originAt, withAccess } from './local-access.ts';
import { programOfFile } from './local-data.ts';
import { reading, Unsendable } from './local-files.ts';
import { LocalTree, overLimit, type Size } from './local-tree.ts';
import { type Replacement, replacementOf } from './sent-files.ts';
import type { StoredBinds } from './stored-binds.ts';

/** The source is the database of a program on this machine. */
export class LocalData extends Unsendable {}

export type SentArchive = {
  readonly entries: readonly ArchiveEntry[];
  /** None if the services keep an archive that is deployed. */
  readonly payloads: readonly DesiredPayload[];
  /** The stored secrets that follow those. */
  readonly deployedIds?: readonly string[];
  /** The paths that are left out, as far as the user should know. */
  readonly skipped: readonly string[];
  /** What it changes in a read-only directory. */
  readonly changes?: readonly Partial<SentChanges>[];
};

const partNames = ({ deployedIds = [], payloads }: SentArchive): readonly string[] => [
  ...payloads.map(({ name }) => name),
  ...deployedIds,
];

export const partReferences = (archive: SentArchive, target: string): SecretReference[] =>
  partNames(archive).map((secretName, index) => {
    const value = { name: partTarget(target, index), uid: '0', gid: '0', mode: 0o400 };
    return SecretReference.create({ secretName, target: { case: 'file', value } });
  });

type Sent = Pick<SentArchive, 'skipped'> & {
  readonly entries: readonly { readonly kind?: string; readonly data: Uint8Array }[];
};

export function sendText({ entries, skipped }: Sent): string {
  const files = entries.filter(({ kind }) => kind !== 'directory');
  const size = sizeText(files.reduce((sum, { data }) => sum + data.length, 0));
  return `send ${files.length} ${files.length === 1 ? 'file' : 'files'} (${size})${skipped.length > 0 ? `, without ${namesText(skipped)}` : ''}`;
}

/** A node mounts the unpacked directory in the place of the tmpfs, and the file in the place of its first part. */
export function archiveReplacement(
  stack: string,
  source: BindSource,
  use: BindUse,
  archive: SentArchive,
): Replacement {
  const [root] = archive.entries;
  const entry = { path: '', ...(root?.kind === 'file' && { file: root }) };
  const plain = replacementOf(stack, source, use, [entry]);
  const [secretName = ''] = partNames(archive);
  const files = plain.secrets.map((reference) => ({ ...reference, secretName }));
  return { ...plain, secrets: [...files, ...partReferences(archive, use.target)] };
}

const byPath = (outline: Outline) => new Map(outline.map((entry) => [entry.path, entry]));

/** Whether the deployed archive has everything as it is wanted, and nothing to delete. */
function suffices(deployed: Outline, wanted: Outline, spared: ReadonlySet<string>): boolean {
  const [before, after] = [byPath(deployed), byPath(wanted)];
  const isSame = ({ path, kind, mode, data, owner, ignoredAs }: ArchiveEntry): boolean => {
    const old = before.get(path);
    if (old?.kind !== kind || old.mode !== mode || !bytesEqual(old.data, data)) return false;
    const hasBecomeSource = old.ignoredAs !== undefined && ignoredAs === undefined;
    return deepEqual(old.owner, owner) && !hasBecomeSource;
  };
  return (
    (deployed[0]?.about === undefined ? inOlderForm(wanted) : wanted).every(isSame) &&
    deployed.every(({ path }) => after.has(path) || spared.has(path))
  );
}

function changesBetween(deployed: Outline, wanted: Outline) {
  const after = byPath(wanted);
  const files = deployed.slice(1).filter(({ kind }) => kind !== 'directory');
  return {
    replaced: files.flatMap(({ path, data }) =>
      bytesEqual(after.get(path)?.data ?? data, data) ? [] : path,
    ),
    deleted: files.flatMap(({ path }) => (after.has(path) ? [] : path)),
  };
}

const ignoredPathsWith = (files: readonly string[], outline: Outline): ReadonlySet<string> =>
  new Set(
    outline.flatMap(({ path, ignoredAs }) => (files.includes(path) ? (ignoredAs ?? []) : [])),
  );

const bytesOf = (parts: readonly Pick<Part, 'data'>[]): number =>
  parts.reduce((sum, { data }) => sum + data.length, 0);

type Omitted = {
  /** The deployed paths that stay, although the tree lacks them. */
  readonly spared?: readonly string[];
  readonly heldBack?: ReadonlySet<string>;
  readonly lacksGit?: boolean;
  /** For a volume: whether Git says which paths are ignored. */
  readonly hasIgnores?: boolean;
  /** A node has a key file that no deployed archive deletes. */
  readonly mustBeNew?: boolean;
};

/** Packs the sources of one stack. A source that is refused takes nothing of the limits. */
export class LocalArchives {
  readonly #stored: StoredBinds;
  #used: Size = { entries: 0, bytes: 0 };
  #compressedBytes = 0;

  constructor(stored: StoredBinds) {
    this.#stored = stored;
  }

  /** For a file or a read-only directory. @throws Unsendable, or LocalData if services can write to the source */
  pack(source: BindSource, isWritable: boolean): SentArchive {
    const { name, path } = source;
    const program = isWritable ? reading(name, () => programOfFile(path)) : undefined;
    if (program !== undefined) throw new LocalData(`${name} looks like data of ${program}`);
    const tree = new LocalTree(source, { used: this.#used });
    tree.addAll();
    const archive = this.archiveOf(tree, {});
    const changes = this.#stored.archives
      .of(source)
      .map(({ outline }) => changesBetween(outline, archive.outline));
    return { ...archive, changes };
  }

  volumeTree(source: BindSource, git: GitIgnores | undefined): LocalTree {
    return new LocalTree(source, { used: this.#used, isVolume: true, git });
  }

  /**
   * The services keep a deployed archive that gives them the same files, so that they do not restart.
   * @throws Unsendable
   */
  archiveOf(
    tree: LocalTree,
    { spared = [], heldBack = new Set(), lacksGit = false, hasIgnores, mustBeNew }: Omitted,
  ): SentArchive & { readonly outline: Outline } {
    const { source, entries, skipped } = tree;
    const [deployed, local] = [this.#stored.archives.of(source), outlineOf(entries)];
    const times = deployed.map(({ outline }) => packedMsOf(outline) ?? 0);
    // A node takes an earlier archive for a rollback, which can delete ignored files.
    const same = deployed.find(
      ({ outline }) =>
        (packedMsOf(outline) ?? 0) >= (times[0] ?? 0) &&
        !outline.some(({ path, kind }) => kind === 'file' && source.withheld?.has(path) === true) &&
        suffices(outline, withAccess(source, local, outline), new Set(spared)),
    );
    if (same !== undefined && mustBeNew !== true) {
      this.#take(
        tree,
        (archivesIn(same)[0]?.partBytes ?? []).reduce((sum, bytes) => sum + bytes, 0),
      );
      return {
        entries,
        skipped,
        payloads: [],
        deployedIds: same.secretIds,
        outline: same.outline,
      };
    }
    const { uid, gid } = originAt(source);
    const [last] = deployed;
    const withheld = [...(source.withheld ?? [])].toSorted();
    const uncarried = heldBack.union(ignoredPathsWith(withheld, last?.outline ?? []));
    const earlier = carriedFrom(last, { outline: local, bytes: bytesOf(entries) }, uncarried);
    const carried = earlier.map(({ paths, parts, bytes }) => ({ paths, parts, bytes }));
    const keyTimes = deployed.map(({ outline }) => outline[0]?.about?.keysMs ?? 0);
    const packedMs = Math.max(Date.now(), ...[...times, ...keyTimes].map((ms) => ms + 1));
    const about = {
      spared,
      carried,
      bytes: bytesOf(entries),
      lacksGit,
      ...(hasIgnores === true && { packedMs }),
      ...(hasIgnores !== undefined && { keysMs: packedMs }),
      ...(withheld.length > 0 && { withheld }),
    };
    const completed = (list: readonly ArchiveEntry[]): readonly ArchiveEntry[] =>
      withAccess(source, list, last?.outline ?? []).map((entry) =>
        entry.path === '' ? { owner: { uid, gid }, ...entry, about } : entry,
      );
    // A Docker Engine as leader cannot say what is deployed, so only the same bytes avoid a restart.
    const parts = this.#stored.archives.areKnown
      ? this.#partsOf(completed(entries))
      : wholeParts(inOlderForm(entries));
    this.#take(tree, bytesOf(parts));
    const payloads = parts.map(({ key, data }) => ({
      // No path has a null character, so no file's secret has this name.
      name: secretNameOf(this.#stored.stack, `${source.name}\0${key}`),
      labels: { [SENT_LABEL]: source.name },
      data,
      driver: undefined,
      templateDriver: undefined,
    }));
    const outline = carried.reduce(
      (all, each) => withCarried(all, last?.outline ?? [], each),
      completed(local),
    );
    return {
      entries,
      skipped,
      payloads,
      outline,
      deployedIds: earlier.flatMap(({ secretIds }) => secretIds),
    };
  }

  #partsOf(entries: readonly ArchiveEntry[]): readonly Part[] {
    const parts = stableParts(entries);
    const fits = this.#compressedBytes + bytesOf(parts) <= ARCHIVE_LIMITS.compressedBytes;
    return fits ? parts : wholeParts(entries);
  }

  #take({ used }: LocalTree, compressedBytes: number): void {
    if (this.#compressedBytes + compressedBytes > ARCHIVE_LIMITS.compressedBytes)
      throw overLimit(
        `${ARCHIVE_LIMITS.compressedBytes / 2 ** 20} MiB of sent files after compression`,
      );
    this.#used = used;
    this.#compressedBytes += compressedBytes;
  }
}
