/** Packs a directory or a large file of this machine, and turns the archive into secrets (REM12). */
import {
  existsSync,
  lstatSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  type Stats,
  statSync,
} from 'node:fs';
import { join, posix } from 'node:path';
import { SENT_LABEL } from '../../../shared/client/deploy/versions.ts';
import { type ArchiveEntry, packArchive } from '../../../shared/host/file-archive.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';
import { codeOf } from '../../../shared/kit/why.ts';
import {
  ARCHIVE_LIMITS,
  DEFAULT_ORIGIN,
  type Origin,
  partTarget,
  STATE_DIRECTORY,
} from '../../../shared/model/sent-archives.ts';
import type { DesiredPayload } from '../../../shared/stack/cluster-file.ts';
import { SecretReference } from '../../../shared/wire/gen/types.ts';
import { namesText } from '../present/plan.ts';
import { type BindSource, type BindUse, secretNameOf } from './bind-sources.ts';
import { programByContent, programByName } from './local-data.ts';
import { isChannel, reading, Unsendable } from './local-files.ts';
import { isCovered, type Replacement, replacementOf } from './sent-files.ts';

/** Below the limit for a secret. */
const PART_BYTES = 500_000;
const NOTHING = new Uint8Array(0);

/** Git's history changes with each fetch, which would restart the services. */
const SKIPPED: ReadonlySet<string> = new Set(['.DS_Store', '.git', STATE_DIRECTORY]);

/** A program on this machine keeps its data in the source. */
export class LocalData extends Unsendable {}

export type SentArchive = {
  readonly entries: readonly ArchiveEntry[];
  readonly payloads: readonly DesiredPayload[];
  /** The paths that are left out, as far as the user should know. */
  readonly skipped: readonly string[];
};

/** Docker Desktop lets any user use a shared directory, so its owner means nothing there. */
const HAS_OWNERS = process.platform === 'linux';

/** Without the group's write permission, so that the usual umasks give the same archive. */
const modeOf = ({ mode }: Stats): number => mode & ((mode & 0o002) === 0 ? 0o755 : 0o777);

/** @throws Unsendable */
export function originAt({ path, name }: BindSource): Origin {
  const stats = reading(name, () => statSync(path, { throwIfNoEntry: false }));
  if (stats === undefined) return DEFAULT_ORIGIN;
  const { uid, gid } = HAS_OWNERS ? stats : DEFAULT_ORIGIN;
  return { uid, gid, mode: modeOf(stats) };
}

export const partReferences = ({ payloads }: SentArchive, target: string): SecretReference[] =>
  payloads.map(({ name: secretName }, index) => {
    const value = { name: partTarget(target, index), uid: '0', gid: '0', mode: 0o400 };
    return SecretReference.create({ secretName, target: { case: 'file', value } });
  });

export function sendText({ entries, skipped }: SentArchive): string {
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
  const secretName = archive.payloads[0]?.name ?? '';
  const files = plain.secrets.map((reference) => ({ ...reference, secretName }));
  return { ...plain, secrets: [...files, ...partReferences(archive, use.target)] };
}

const overLimit = (limit: string): Unsendable =>
  new Unsendable(`the stack exceeds the limit of ${limit}`);

const dataError = (shown: string, program: string): LocalData =>
  new LocalData(`${shown} looks like data of ${program}`);

type Found = Omit<ArchiveEntry, 'data'>;
type Used = { entries: number; bytes: number; compressedBytes: number };

/** Lists a source, and stops as soon as it exceeds a limit. Links stay links, as in a bind mount. */
function list(
  source: BindSource,
  isWritable: boolean,
  used: Used,
  skipped: string[],
): readonly Found[] {
  const found: Found[] = [];
  const namesIn = (path: string, shown: string): readonly string[] => {
    const raw = reading(shown, () => readdirSync(join(source.path, path), { encoding: 'buffer' }));
    if (raw.some((each) => !Buffer.from(each.toString()).equals(each)))
      throw new Unsendable(`${shown} contains a name that is not UTF-8`);
    const names = raw
      .map(String)
      .filter((name) => !SKIPPED.has(name))
      .filter((name) => !source.uses.every((use) => isCovered(use, posix.join(path, name))))
      .toSorted();
    for (const name of isWritable ? names : []) {
      const program = programByName(name);
      if (program !== undefined) throw dataError(`${shown}/${name}`, program);
    }
    return names;
  };
  const walk = (path: string, parent: Stats | undefined): void => {
    const shown = path === '' ? source.name : `${source.name}/${path}`;
    const stats = reading(shown, () => (parent ? lstatSync : statSync)(join(source.path, path)));
    if (parent !== undefined && isChannel(stats)) {
      skipped.push(`the ${stats.isFIFO() ? 'pipe' : 'socket'} ${path}`);
      return;
    }
    const kind = stats.isDirectory() ? 'directory' : stats.isSymbolicLink() ? 'link' : 'file';
    if (kind === 'file' && !stats.isFile())
      throw new Unsendable(`${shown} is a socket, a pipe or a device`);
    used.entries += 1;
    used.bytes += kind === 'directory' ? 0 : stats.size;
    if (used.entries > ARCHIVE_LIMITS.entries)
      throw overLimit(`${ARCHIVE_LIMITS.entries.toLocaleString('en')} sent files and directories`);
    if (used.bytes > ARCHIVE_LIMITS.bytes)
      throw overLimit(`${ARCHIVE_LIMITS.bytes / 2 ** 20} MiB of sent files`);
    const { uid, gid } = stats;
    const hasOwner = HAS_OWNERS && parent !== undefined && parent.uid !== uid;
    const mode = kind === 'link' ? 0o777 : modeOf(stats);
    found.push({ path, kind, mode, ...(hasOwner && { owner: { uid, gid } }) });
    for (const name of kind === 'directory' ? namesIn(path, shown) : [])
      walk(posix.join(path, name), stats);
  };
  walk('', undefined);
  return found;
}

function entriesOf(
  source: BindSource,
  isWritable: boolean,
  used: Used,
  skipped: string[],
): readonly ArchiveEntry[] {
  return list(source, isWritable, used, skipped).map((found) => {
    if (found.kind === 'directory') return { ...found, data: NOTHING };
    const shown = found.path === '' ? source.name : `${source.name}/${found.path}`;
    const path = join(source.path, found.path);
    const data = reading(shown, () =>
      found.kind === 'link' ? readlinkSync(path, 'buffer') : readFileSync(path),
    );
    const program = isWritable ? programByContent(data) : undefined;
    if (program !== undefined) throw dataError(shown, program);
    return { ...found, data };
  });
}

/** Packs the sources of one stack. */
export class LocalArchives {
  readonly #stack: string;
  #used: Used = { entries: 0, bytes: 0, compressedBytes: 0 };

  constructor(stack: string) {
    this.#stack = stack;
  }

  /** @throws Unsendable, or LocalData if services can write to the source */
  pack(source: BindSource, isWritable: boolean): SentArchive {
    // One large directory must not be held against the other sources.
    const used = { ...this.#used };
    const skipped = existsSync(join(source.path, '.git')) ? ['.git'] : [];
    let entries: readonly ArchiveEntry[];
    try {
      entries = entriesOf(source, isWritable, used, skipped);
    } catch (error) {
      if (!isWritable || !(error instanceof Unsendable) || codeOf(error.cause) !== 'EACCES')
        throw error;
      throw new LocalData(`${error.message}, as with data that a container has written`);
    }
    const archive = packArchive(entries);
    used.compressedBytes += archive.length;
    if (used.compressedBytes > ARCHIVE_LIMITS.compressedBytes) {
      const limit = ARCHIVE_LIMITS.compressedBytes / 2 ** 20;
      throw overLimit(`${limit} MiB of sent files after compression`);
    }
    this.#used = used;
    const payloads = Array.from({ length: Math.ceil(archive.length / PART_BYTES) }, (_, index) => ({
      // No path has a null character, so no file's secret has this name.
      name: secretNameOf(this.#stack, `${source.name}\0${index}`),
      labels: { [SENT_LABEL]: source.name },
      data: archive.subarray(index * PART_BYTES, (index + 1) * PART_BYTES),
      driver: undefined,
      templateDriver: undefined,
    }));
    return { entries, payloads, skipped };
  }
}
