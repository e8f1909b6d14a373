/** Decides which version of a file that is mounted by itself the services get, and with which mode and owner (MNG52, REM30 to REM32). */
import { closeSync, openSync, readFileSync, readSync, type Stats, statSync } from 'node:fs';
import { posix } from 'node:path';
import {
  isInWalMode,
  isSqlite,
  SQLITE,
  WRITE_VERSION_AT,
} from '../../../shared/model/data/sqlite.ts';
import type { Finding } from '../../../shared/client/consequences/facts.ts';
import { DIGEST_LABEL, fileName, holds } from '../../../shared/client/deploy/versions.ts';
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { ANY_OWNER, IGNORED_LABEL, OWNER_LABEL } from '../../../shared/model/data/mount-labels.ts';
import type { DesiredPayload } from '../../../shared/stack/cluster-file.ts';
import type { MountOptions } from '../../../shared/stack/compose/mount-options.ts';
import { type BindSource, isWriter, projectOf } from './bind-sources.ts';
import { GitIgnores } from './git-ignores.ts';
import { heldBackDanger, MOVE_DATA } from './held-back.ts';
import type { SentArchive } from './local-archives.ts';
import { isStateName } from './local-data.ts';
import { LIMITS, type LocalEntry, reading } from './local-files.ts';
import type { StoredBinds } from './stored-binds.ts';
import type { StoredFile } from './stored-files.ts';
import { shellQuote } from '../../../shared/kit/shell-quote.ts';

/** Whether the file is there to be written. Replicas need that answer before any node can report a write. */
export function holdsState(name: string, data: Uint8Array): boolean {
  const isBlank =
    data.length < SQLITE.length &&
    /^\s*(?:\{\s*\}|\[\s*\])?\s*$/.test(Buffer.from(data).toString());
  return isBlank || isSqlite(data) || isStateName(name);
}

function usesWal(path: string): boolean {
  const header = Buffer.alloc(WRITE_VERSION_AT + 1);
  const descriptor = openSync(path, 'r');
  try {
    readSync(descriptor, header);
  } finally {
    closeSync(descriptor);
  }
  return isInWalMode(header);
}

/** The umasks 002 and 022 must give the same spec. */
const modeOf = (mode: number): number => mode & ((mode & 0o006) === 0o004 ? 0o757 : 0o777);

/** The cluster's version of a file, in the form of a local one without data. */
type HeldFile = {
  /** The line of the plan. */
  readonly text: string;
  readonly entries: readonly LocalEntry[];
  readonly payloads: readonly DesiredPayload[];
  readonly archive?: SentArchive;
};

function heldFile({ secret, parts, mode }: StoredFile, why: string): HeldFile {
  const file = { data: new Uint8Array(0), mode };
  const payloads = (parts.length > 0 ? parts : [secret]).map((each) => ({
    name: fileName(each),
    storedId: each.id,
    labels: each.spec.annotations.labels,
    data: file.data,
    templateDriver: each.spec.templating?.name,
    driver: undefined,
  }));
  const archive: SentArchive = {
    entries: [{ path: '', kind: 'file', ...file }],
    payloads,
    skipped: [],
  };
  return {
    text: `held back, so the cluster keeps its own file: Git ignores it, and ${why}`,
    entries: [{ path: '', file }],
    payloads,
    ...(parts.length > 0 && { archive }),
  };
}

export class SingleFile {
  /** Set if the services keep the version that they have. */
  readonly held: HeldFile | undefined;
  readonly #source: BindSource;
  /** Undefined if this machine lacks the file. */
  readonly #stats: Stats | undefined;
  readonly #stored: StoredFile | undefined;
  readonly #isIgnored: boolean;

  private constructor(
    source: BindSource,
    stats: Stats | undefined,
    stored: StoredFile | undefined,
    isIgnored: boolean,
  ) {
    this.#source = source;
    this.#stats = stats;
    this.#stored = stored;
    this.#isIgnored = isIgnored;
    const why = stored && isIgnored ? this.#whyHeld(stored) : undefined;
    this.held = stored && why !== undefined ? heldFile(stored, why) : undefined;
  }

  /**
   * Undefined unless the source is a file on this machine, or one that the cluster keeps.
   * @param isHere false if there is nothing, or the empty directory that Compose creates for a missing source
   * @throws Unsendable
   */
  static async of(
    source: BindSource,
    isHere: boolean,
    { files }: Pick<StoredBinds, 'files'>,
  ): Promise<SingleFile | undefined> {
    const { name, path, uses } = source;
    const isMounted = ({ service, target }: StoredFile): boolean =>
      uses.some((use) => use.service === service && use.target === target);
    const [stored] = files
      .filter((file) => file.name === name)
      .toSorted(
        (a, b) =>
          Number(b.isWritten) - Number(a.isWritten) || Number(isMounted(b)) - Number(isMounted(a)),
      );
    if (!isHere && stored === undefined) return undefined;
    const git = await GitIgnores.of(source);
    // A copy of the project without its repository relies on the last answer.
    const isIgnored =
      git?.ignoresSource ?? stored?.secret.spec.annotations.labels[IGNORED_LABEL] === 'true';
    if (!isHere && !isIgnored) return undefined;
    const stats = isHere ? reading(name, () => statSync(path)) : undefined;
    return new SingleFile(source, stats, stored, isIgnored);
  }

  #whyHeld({ isWritten, isState }: StoredFile): string | undefined {
    const { name, path, uses } = this.#source;
    if (this.#stats === undefined) return 'this machine lacks it';
    if (!uses.some(isWriter)) return undefined;
    if (isWritten) return 'a container has written to it';
    const mayBeWritten = isState && this.#stats.isFile() && reading(name, () => usesWal(path));
    return mayBeWritten ? 'a container may have written to this database' : undefined;
  }

  /**
   * For an edit that is held back. Local runs change a state file, and a caller who may not see the digest cannot compare.
   * @throws Unsendable
   */
  get dangers(): readonly Finding[] {
    const { name, path } = this.#source;
    const [stats, stored] = [this.#stats, this.#stored];
    if (this.held === undefined || stats === undefined || stored?.isState !== false) return [];
    const { labels } = stored.secret.spec.annotations;
    if (!Object.hasOwn(labels, DIGEST_LABEL)) return [];
    const mayBeSame = stats.isFile() && stats.size <= LIMITS.fileBytes;
    if (mayBeSame && reading(name, () => holds(labels, readFileSync(path)))) return [];
    const what =
      `your changes to ${name}, because Git ignores it and a container has written to it. ` +
      `To send yours, give it a new name. ${MOVE_DATA}`;
    return [heldBackDanger(this.#source, what)];
  }

  /** The plan's lines about a file that is sent. */
  get details(): readonly string[] {
    const isWritable = this.#source.uses.some(isWriter);
    return this.#isIgnored && isWritable && this.held === undefined
      ? ['Git ignores it, so it is sent only until a container has written to it']
      : [];
  }

  /** If a program turns WAL mode on later, its node reports that (BIND18). */
  warnings(data: Uint8Array): readonly string[] {
    const { name, uses } = this.#source;
    if (!isInWalMode(data) || !uses.some(isWriter) || uses.length < 2) return [];
    return [
      `${name} is shared without its directory. In WAL mode, SQLite keeps recent writes beside the file, so containers ` +
        'that run at the same time miss or lose them. Keep a shared database in a mounted directory',
    ];
  }

  options(data: Uint8Array): readonly MountOptions[] {
    const { name, uses } = this.#source;
    const isState = this.held ? this.#stored?.isState === true : holdsState(name, data);
    const mode = this.#mode(data);
    return uses.map(({ service, target, mount }) => {
      const kept = { name, writes: !mount.readonly, isState };
      return { service, target, file: { mode, ...(uses.some(isWriter) && { kept }) } };
    });
  }

  /** These facts are labels of the secret, because a change there restarts no task. */
  labelled(payload: DesiredPayload, data: Uint8Array): DesiredPayload {
    const owner = this.#owner(data);
    const isIgnored = this.#isIgnored && this.#source.uses.some(isWriter);
    const labels = {
      ...payload.labels,
      ...(isIgnored && { [IGNORED_LABEL]: 'true' }),
      ...(owner !== undefined && { [OWNER_LABEL]: owner }),
    };
    return { ...payload, labels };
  }

  /** The stored file, if the services keep its content. */
  #unchanged(data: Uint8Array): StoredFile | undefined {
    if (this.#stored === undefined || this.held !== undefined) return this.#stored;
    const { templating, annotations } = this.#stored.secret.spec;
    // An empty file is stored as a template.
    const isSame = data.length === 0 ? templating !== undefined : holds(annotations.labels, data);
    return isSame ? this.#stored : undefined;
  }

  /** Whether someone has given the file another user or group than the project has. */
  #isChosen(id: 'uid' | 'gid'): boolean {
    const project = statSync(projectOf(this.#source), { throwIfNoEntry: false });
    return process.platform === 'linux' && this.#stats?.[id] !== project?.[id];
  }

  #mode(data: Uint8Array): number {
    const stored = this.#unchanged(data);
    if (this.#stats === undefined || this.held !== undefined) return stored?.mode ?? 0;
    const { mode, ctimeMs, mtimeMs } = this.#stats;
    // Without a chmod since the last write, the bits of the group and others come from this machine's umask.
    const chosenBits = ctimeMs === mtimeMs ? 0o700 : 0o777;
    if (stored !== undefined && ((modeOf(mode) ^ modeOf(stored.mode)) & chosenBits) === 0)
      return stored.mode;
    return this.#isChosen('gid') ? mode & 0o777 : modeOf(mode);
  }

  /** Undefined for root. The owner of a checkout differs between machines, so the first one lasts. */
  #owner(data: Uint8Array): string | undefined {
    const stored = this.#stored?.secret.spec.annotations.labels[OWNER_LABEL];
    if (this.#stats === undefined || this.held !== undefined) return stored;
    const { uid, gid } = this.#stats;
    const isChosen = this.#isChosen('uid') || this.#isChosen('gid');
    if (!isChosen && (stored !== undefined || this.#unchanged(data) !== undefined)) return stored;
    if (process.platform !== 'linux') return ANY_OWNER;
    return uid === 0 && gid === 0 ? undefined : `${uid}:${gid}`;
  }
}

/** For a database that is too large to be a writable file. */
export function waysForDatabase({ name, path: local, uses }: BindSource): readonly string[] {
  const { service = '', target = '' } = uses.find(isWriter) ?? {};
  const path = posix.join('/database', posix.basename(target));
  const script = 'rm -f "$0"-wal "$0"-shm "$0"-journal && cat >"$0"';
  return [
    `  A writable file can have up to 500 KiB. If the service only reads it, write "${name}:${target}:ro"`,
    `  Otherwise mount the directory "./database:/database" in its place, let the program open ${path}, and deploy. To load your data, then run:`,
    `    ${skeinCommand('service', 'stop', service)}`,
    `    ${skeinCommand('run', '--entrypoint', 'sh', service, '--', '-c', script, path)} <${shellQuote(local)}`,
    `    ${skeinCommand('service', 'start', service)}`,
  ];
}
