/** One restic repository, with restic 0.14 or newer. Secrets reach restic through its environment. */
import { runByLines } from '../host/run.ts';
import { isRecord } from '../kit/is-record.ts';
import { whyOf } from '../kit/why.ts';
import {
  EMPTY_VOLUME_HOST,
  incompleteBackupText,
  isS3,
  shortBackupId,
  TARGET_ID_FILE,
} from '../model/backups/backups.ts';
import { notInstalled, restoresHoles, versionIn, versionProblem } from '../model/nodes/programs.ts';
import { splitCredentials } from '../model/backups/s3-options.ts';
import type { BackupRepository } from '../wire/gen/backups.ts';
import type { VolumeRetention } from '../wire/gen/volume_records.ts';
import {
  errorOf,
  hasFailure,
  type JsonObject,
  jsonOf,
  type Message,
  messagesOf,
  numberIn,
  printable,
  ResticError,
  textIn,
  UnreadSnapshotError,
  withTargetRemedy,
} from './output.ts';
import { UnreadFiles } from './unread-files.ts';

/** The machine on which restic runs. */
export type ResticHost = {
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Where this process sees a path of the host. */
  readonly hostPath?: (path: string) => string;
  readonly cacheDirectory?: string;
};

export type Snapshot = {
  readonly id: string;
  readonly timeMs: number;
  readonly host: string;
  readonly tags: readonly string[];
  /** It lacks files that could not be read, and could not be removed. */
  readonly isIncomplete: boolean;
};

export type BackupOptions = {
  /** Has the paths, which are at the top of the snapshot. */
  readonly directory: string;
  readonly paths: readonly string[];
  /** A file with further paths, each ended by a zero byte. */
  readonly pathsFile?: string;
  /** Retention applies to the snapshots of one host. */
  readonly host: string;
  readonly tags?: readonly string[];
  readonly exclude?: readonly string[];
  /** Files may be deleted while they are read. */
  readonly isLive?: boolean;
  readonly onBytes?: (bytes: number, totalBytes: number) => void;
};

export type BackupSummary = { id: string; bytes: number; addedBytes: number };

type Call = {
  readonly args: readonly string[];
  readonly cwd?: string;
  readonly limit: Limit;
  /** Calling `progressed` restarts the time limit. */
  readonly onOutput?: (line: string, progressed: () => void) => void;
  readonly onMessage?: ((message: Message) => void) | undefined;
  readonly onWritten?: (bytes: number) => void;
};

type Limit = { readonly ms: number; readonly text: string; readonly retries: number };

/** Restic retries for up to 15 minutes. A user who waits for a short call gets the cause sooner. */
const SHORT: Limit = { ms: 180_000, text: 'did not finish within 3 minutes', retries: 3 };
const STALLED: Limit = { ms: 3_600_000, text: 'made no progress for an hour', retries: Infinity };
const LONG: Limit = { ms: 86_400_000, text: 'did not finish within a day', retries: Infinity };

/** A write that still fails after this time and this many attempts was no passing fault (BAK72). */
const REFUSED_WRITE = { ms: 90_000, attempts: 5 };

/** Nothing else is inherited: RESTIC_PASSWORD_FILE or AWS_PROFILE would override the target's settings. */
const INHERITED = /^(?:PATH|TMPDIR|SSL_CERT_(?:FILE|DIR)|(?:HTTPS?|NO)_PROXY)$/i;

const MESSAGES_KEPT = 50;
/** `restic backup` has made a snapshot that lacks files. */
const EXIT_INCOMPLETE = 3;
/** Of `nice`. */
const EXIT_NOT_FOUND = 127;

/** A snapshot's tag with the bytes that its files took on disk. */
const DISK_TAG = 'disk=';

/**
 * A target may refuse deletions, so an incomplete snapshot is marked by another snapshot. That one has no files, this
 * tag, and the tag `incomplete=ID`.
 */
const MARKER_TAG = 'incomplete';

export const addressOf = ({ location, path }: BackupRepository): string => `${location}/${path}`;

export class Repository {
  readonly #host: ResticHost;
  readonly #access: BackupRepository;
  readonly #signal: AbortSignal;
  #version: Promise<string> | undefined;

  constructor(host: ResticHost, access: BackupRepository, signal: AbortSignal) {
    this.#host = host;
    this.#access = access;
    this.#signal = signal;
  }

  /**
   * Call this first. `cat` reads the file, because a dead NFS server would block one of this process's I/O threads.
   * @throws Error if the directory is not the target, as when its share is not mounted
   */
  async requireTarget(): Promise<void> {
    const { location, targetId } = this.#access;
    if (isS3(location)) return;
    let id: string | undefined;
    const file = `${this.#location}/${TARGET_ID_FILE}`;
    const { exit, messages } = await this.#execute(['cat', file], {
      args: [],
      limit: SHORT,
      onOutput: (line) => void (id ??= line.trim()),
    });
    if (exit === 0 && id === targetId) return;
    const cause =
      exit === 0
        ? `${location} holds another backup target`
        : `cannot read ${location}/${TARGET_ID_FILE} (${messages[0]?.split(': ').at(-1) ?? exit})`;
    throw new Error(`${cause}; mount the target's directory at that path`);
  }

  /** The repository's ID; undefined if there is no repository. */
  async id(): Promise<string | undefined> {
    try {
      const config = await this.#json(['cat', 'config', '--no-lock'], SHORT);
      return isRecord(config) ? textIn(config, 'id') : undefined;
    } catch (error) {
      if (hasFailure(error, 'no-repository')) return undefined;
      throw error;
    }
  }

  async init(): Promise<void> {
    await this.#run({ args: ['init'], limit: SHORT });
  }

  /**
   * The snapshots that can be read, the oldest first (BAK23).
   * @param onUnread receives the error about another one, which is otherwise thrown
   */
  async snapshots(onUnread?: (error: ResticError) => void): Promise<Snapshot[]> {
    const errors: UnreadSnapshotError[] = [];
    const list = await this.#readableSnapshots(errors);
    const unread = errors.find(({ isDeleted }) => !isDeleted);
    if (unread !== undefined) {
      if (onUnread === undefined) throw unread;
      onUnread(unread);
    }
    const all = list
      .map((each) => ({
        id: shortBackupId(textIn(each, 'id')),
        timeMs: Date.parse(textIn(each, 'time')),
        host: textIn(each, 'hostname'),
        tags: Array.isArray(each['tags']) ? each['tags'].map(String) : [],
      }))
      .toSorted((a, b) => a.timeMs - b.timeMs);
    const tags = new Set(all.flatMap((each) => each.tags));
    return all
      .filter((each) => !each.tags.includes(MARKER_TAG))
      .map((each) => ({ ...each, isIncomplete: tags.has(`${MARKER_TAG}=${each.id}`) }));
  }

  /** Before 0.20, restic skips a snapshot that it cannot read. Later versions fail, and are asked again for the others. */
  async #readableSnapshots(errors: UnreadSnapshotError[]): Promise<readonly JsonObject[]> {
    const onMessage = ({ text }: Message): void => {
      const error = UnreadSnapshotError.in(text);
      if (error !== undefined) errors.push(error);
    };
    let ids: readonly string[] | undefined;
    while (ids?.length !== 0) {
      try {
        const args = ['snapshots', '--json', '--no-lock', ...(ids ?? [])];
        const list = await this.#json(args, SHORT, onMessage);
        return Array.isArray(list) ? list.filter(isRecord) : [];
      } catch (error) {
        if (!(error instanceof UnreadSnapshotError) || error.id === '') throw error;
        const others = (ids ?? (await this.#snapshotIds())).filter(
          (id) => !id.startsWith(error.id),
        );
        if (others.length === ids?.length) throw error;
        ids = others;
      }
    }
    return [];
  }

  async #snapshotIds(): Promise<readonly string[]> {
    const lines: string[] = [];
    const onOutput = (line: string): void => void lines.push(line);
    await this.#run({ args: ['list', 'snapshots', '--no-lock'], limit: SHORT, onOutput });
    return lines.filter((line) => /^[\da-f]{64}$/.test(line));
  }

  async #size(id: string, mode = 'restore-size'): Promise<number> {
    const stats = await this.#json(['stats', '--json', '--no-lock', `--mode=${mode}`, id], LONG);
    // Restic only warns of an unknown snapshot.
    if (isRecord(stats) && numberIn(stats, 'total_file_count') > 0)
      return numberIn(stats, 'total_size');
    throw new ResticError('other', `the repository has no backup ${id}`);
  }

  /** The size of a snapshot's files, and how much of it is holes. */
  async sizes(id: string): Promise<{ bytes: number; holeBytes: number }> {
    // Damage to another snapshot must not prevent the restore of this one.
    const [bytes, all] = await Promise.all([this.#size(id), this.snapshots(() => undefined)]);
    const snapshot = all.find((each) => each.id === id);
    const tagged = snapshot?.tags.find((tag) => tag.startsWith(DISK_TAG))?.slice(DISK_TAG.length);
    // Older snapshots lack the tag. Counting repeated content once gives the least that they can need.
    const onDisk = /^\d+$/.test(tagged ?? '')
      ? Number(tagged)
      : await this.#size(id, 'blobs-per-file').catch((error: unknown) => {
          this.#signal.throwIfAborted();
          // As for a snapshot without files.
          if (hasFailure(error, 'other')) return bytes;
          throw error;
        });
    return { bytes, holeBytes: Math.max(0, bytes - onDisk) };
  }

  /** A snapshot that lacks a file is removed again, or else stays marked, and the backup fails. */
  async backup(options: BackupOptions): Promise<BackupSummary> {
    const { directory: cwd, paths, host, tags = [], exclude = [], isLive = false } = options;
    const summary = { id: '', bytes: 0, addedBytes: 0 };
    let done = 0;
    const onOutput = (line: string, progressed: () => void): void => {
      const json = jsonOf(line);
      if (!isRecord(json)) return;
      if (json['message_type'] === 'summary') {
        summary.id = shortBackupId(textIn(json, 'snapshot_id'));
        summary.bytes = numberIn(json, 'total_bytes_processed');
        summary.addedBytes = numberIn(json, 'data_added');
      }
      if (json['message_type'] === 'status')
        options.onBytes?.(numberIn(json, 'bytes_done'), numberIn(json, 'total_bytes'));
      const before = done;
      done = numberIn(json, 'bytes_done') + numberIn(json, 'files_done');
      if (done !== before) progressed();
    };
    const args = [
      '--json',
      `--host=${host}`,
      ...[...tags, ...(await this.#diskTags(options))].map((tag) => `--tag=${tag}`),
      ...exclude.map((pattern) => `--exclude=${pattern}`),
      ...(options.pathsFile === undefined ? [] : [`--files-from-raw=${options.pathsFile}`]),
      ...paths,
    ];
    const attempt = (...flags: readonly string[]) =>
      this.#unlocking(async () => {
        const files = new UnreadFiles(Date.now());
        const onMessage = (message: Message): void => files.add(message);
        const call = {
          args: ['backup', ...flags, ...args],
          cwd,
          limit: STALLED,
          onOutput,
          onMessage,
        };
        return { unread: files, errors: await this.#run(call, EXIT_INCOMPLETE) };
      });
    const { unread, errors } = await attempt().catch(async (error: unknown) => {
      // Restic's own search for the previous snapshot ends at one that it cannot read (BAK23).
      if (!(error instanceof UnreadSnapshotError)) throw error;
      const parent = (await this.snapshots(() => undefined)).findLast((each) => each.host === host);
      return await attempt(parent === undefined ? '--force' : `--parent=${parent.id}`);
    });
    if (summary.id === '') throw new ResticError('other', 'restic reported no snapshot');
    if (errors === undefined) return summary;
    const cause = isLive
      ? await unread.firstLoss((command) => this.#lines(command, cwd, SHORT))
      : (errors[0] ?? 'it names no file');
    if (cause === undefined) return summary;
    const text = `restic cannot read every file: ${cause}`;
    await this.#withdraw(summary.id).catch((error: unknown) => {
      this.#signal.throwIfAborted();
      throw new ResticError(
        'other',
        printable(`${incompleteBackupText(summary.id)} (${whyOf(error)}); ${text}`),
      );
    });
    throw new ResticError('other', printable(text));
  }

  /** Marks first, because a refused removal can take minutes, and the node may stop meanwhile (BAK25). */
  async #withdraw(id: string): Promise<void> {
    // Older versions take it for the backup of an empty volume, which they do not restore by default.
    const flags = [`--host=${EMPTY_VOLUME_HOST}`, `--tag=${MARKER_TAG},${MARKER_TAG}=${id}`];
    const marking = this.#json(
      ['backup', '--json', '--quiet', '--force', ...flags, '/dev/null'],
      SHORT,
    );
    // A full target refuses the marker, but allows the removal.
    const [marker] = await Promise.allSettled([marking]);
    await this.remove(id);
    if (marker.status === 'fulfilled' && isRecord(marker.value))
      await this.remove(textIn(marker.value, 'snapshot_id'));
  }

  async remove(...ids: readonly string[]): Promise<void> {
    await this.#forget(ids);
  }

  /** Removes the host's snapshots that the retention does not keep, and that have none of the tags. `prune` frees their space. */
  async forget(
    host: string,
    keep: VolumeRetention,
    keptTags: readonly string[] = [],
  ): Promise<void> {
    const { last, hourly, daily, weekly, monthly, yearly } = keep;
    const rules = Object.entries({
      last: Math.max(1, last),
      hourly,
      daily,
      weekly,
      monthly,
      yearly,
    });
    const flags = rules.map(([unit, count]) => `--keep-${unit}=${count}`);
    flags.push(...[MARKER_TAG, ...keptTags].map((tag) => `--keep-tag=${tag}`));
    await this.#forget(['--quiet', `--host=${host}`, '--group-by=host', ...flags]);
  }

  /** Restic 0.17 and 0.18 exit with 0 if the target refuses to delete a snapshot. */
  async #forget(args: readonly string[]): Promise<void> {
    let refusal = '';
    const onMessage = ({ text }: Message): void => {
      if (text.startsWith('unable to remove snapshot')) refusal ||= text;
    };
    await this.#unlocking(() => this.#run({ args: ['forget', ...args], limit: LONG, onMessage }));
    if (refusal !== '')
      throw new ResticError('other', printable(`restic: ${refusal}; allow deleting in the target`));
  }

  /** A killed run leaves its lock. This removes those of dead processes of this host, and any after 30 minutes. */
  async unlock(): Promise<void> {
    await this.#run({ args: ['unlock'], limit: SHORT });
  }

  async prune(): Promise<void> {
    await this.#unlocking(() => this.#run({ args: ['prune', '--quiet'], limit: LONG }));
  }

  /** Checks the structure, and all data or a random tenth of it. Without a lock it writes nothing. */
  async check(data: 'all' | 'sample', { locks = true } = {}): Promise<void> {
    const args = ['check', '--quiet', data === 'all' ? '--read-data' : '--read-data-subset=10%'];
    if (!locks) args.push('--no-lock');
    await this.#unlocking(() => this.#run({ args, limit: LONG }));
  }

  /** Takes no lock, so that read-only credentials are enough. Resolves with whether holes were restored. */
  async restore(
    id: string,
    directory: string,
    onBytes?: (bytes: number) => void,
  ): Promise<boolean> {
    const knowsSparse = restoresHoles(await this.#requireVersion());
    let printsProgress = false;
    const onOutput = (line: string): void => {
      const json = jsonOf(line);
      if (!isRecord(json)) return;
      printsProgress = true;
      onBytes?.(numberIn(json, 'bytes_restored'));
    };
    // Older versions of restic print no progress for a restore.
    const onWritten = (bytes: number): void => {
      if (!printsProgress) onBytes?.(bytes);
    };
    const args = ['restore', '--json', '--no-lock', `--target=${directory}`, id];
    await this.#run({
      args: knowsSparse ? [...args, '--sparse'] : args,
      limit: LONG,
      onOutput,
      onWritten,
    });
    return knowsSparse;
  }

  get #location(): string {
    const { location } = this.#access;
    return isS3(location) ? location : (this.#host.hostPath?.(location) ?? location);
  }

  /** @throws ResticError if restic is missing or too old */
  async #requireVersion(): Promise<string> {
    this.#version ??= this.#lines(['nice', 'restic', 'version'], '/', SHORT).then(
      ({ exit, lines }) => {
        const version = versionIn(lines[0] ?? '');
        const problem =
          exit === EXIT_NOT_FOUND ? notInstalled('restic') : versionProblem('restic', version);
        if (problem !== '') throw new ResticError('other', problem);
        return version;
      },
    );
    return await this.#version;
  }

  /** `du` prints its total even if a file is deleted meanwhile. */
  async #diskTags({ directory, paths, pathsFile }: BackupOptions): Promise<readonly string[]> {
    if (pathsFile !== undefined) return [];
    const { lines } = await this.#lines(['nice', 'du', '-csB1', '--', ...paths], directory, LONG);
    const bytes = /^\d+/.exec(lines.at(-1) ?? '')?.[0];
    return bytes === undefined ? [] : [`${DISK_TAG}${bytes}`];
  }

  async #lines(command: readonly string[], cwd: string, limit: Limit) {
    const lines: string[] = [];
    const onOutput = (line: string): void => void lines.push(line);
    return { ...(await this.#execute(command, { args: [], cwd, limit, onOutput })), lines };
  }

  async #unlocking<T>(run: () => Promise<T>): Promise<T> {
    try {
      return await run();
    } catch (error) {
      if (!hasFailure(error, 'locked')) throw error;
    }
    await this.unlock();
    return run();
  }

  async #json(
    args: readonly string[],
    limit: Limit,
    onMessage?: Call['onMessage'],
  ): Promise<unknown> {
    const lines: string[] = [];
    await this.#run({ args, limit, onMessage, onOutput: (line) => void lines.push(line) });
    const json = jsonOf(lines.join('\n')) ?? jsonOf(lines.at(-1) ?? '');
    if (json !== undefined) return json;
    throw new ResticError('other', `restic ${args[0]} printed no JSON`);
  }

  /** Resolves with the messages if the exit code is the tolerated one. */
  async #run(call: Call, tolerated?: number): Promise<readonly string[] | undefined> {
    await this.#requireVersion();
    const { flags } = splitCredentials(this.#access.credentials);
    const { cacheDirectory } = this.#host;
    const cache =
      cacheDirectory === undefined
        ? ['--no-cache']
        : [`--cache-dir=${cacheDirectory}`, '--cleanup-cache'];
    const { exit, messages } = await this.#execute(['nice', 'restic', ...cache, ...flags], call);
    if (exit === 0) return undefined;
    if (exit === tolerated) return messages;
    throw errorOf(exit, messages);
  }

  async #execute(command: readonly string[], call: Call) {
    const { args, cwd, limit, onOutput } = call;
    const messages = new Map<string, string>();
    const given = new AbortController();
    const giveUp = (text: string): void => given.abort(new ResticError('other', printable(text)));
    const timer = setTimeout(() => giveUp(`access to the target ${limit.text}`), limit.ms);
    let retries = 0;
    const failedWrites = new Map<string, { readonly sinceMs: number; count: number }>();
    const isRefused = (text: string): boolean => {
      const file = /Save\(<.*?>\)/.exec(text)?.[0];
      if (file === undefined) return false;
      const failed = failedWrites.getOrInsert(file, { sinceMs: Date.now(), count: 0 });
      failed.count += 1;
      return (
        failed.count >= REFUSED_WRITE.attempts && Date.now() - failed.sinceMs >= REFUSED_WRITE.ms
      );
    };
    const onMessage = (message: Message): void => {
      const { text } = message;
      if (text.startsWith('Warning: at least')) return;
      const retried = /returned error, retrying after [^:]*: (.*)/.exec(text)?.[1];
      if (retried !== undefined) {
        if ((retries += 1) >= limit.retries || isRefused(text))
          giveUp(withTargetRemedy(`restic: ${retried}`));
        return;
      }
      call.onMessage?.(message);
      // Many files may fail for one cause, and must not crowd out another cause.
      const cause = text.startsWith('Fatal: ') ? text : (text.split(': ').at(-1) ?? text);
      if (messages.size < MESSAGES_KEPT || cause.startsWith('Fatal: '))
        messages.getOrInsert(cause, text);
    };
    try {
      const exit = await runByLines([...command, ...args], {
        env: this.#environment(),
        cwd,
        signal: AbortSignal.any([this.#signal, given.signal]),
        onOutput: (line) => onOutput?.(line, () => timer.refresh()),
        onWritten: call.onWritten,
        onError: (line) => messagesOf(line).forEach(onMessage),
      });
      return { exit, messages: [...messages.values()] };
    } finally {
      clearTimeout(timer);
    }
  }

  #environment(): Record<string, string | undefined> {
    const { path, password, credentials } = this.#access;
    return {
      ...Object.fromEntries(Object.entries(this.#host.env).filter(([key]) => INHERITED.test(key))),
      ...splitCredentials(credentials).variables,
      RESTIC_REPOSITORY: `${this.#location}/${path}`,
      RESTIC_PASSWORD: password,
      // Progress is also how restic notices that its parent has died: the write kills it.
      RESTIC_PROGRESS_FPS: '1',
      // The days and weeks of the retention must not depend on the node.
      TZ: 'UTC',
    };
  }
}
