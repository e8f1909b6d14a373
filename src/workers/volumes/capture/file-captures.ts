/** Copies the single files behind a backup's volumes, while their writers are paused (DOC158). */
import { constants, existsSync, readFileSync } from 'node:fs';
import { mkdir, open, readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import {
  copyWithAccess,
  linkedFileOf,
  linkFile,
  restoredFileIn,
} from '../../../shared/host/docker/file-volumes.ts';
import {
  headerOf,
  pendingLogOf,
  usesWal,
  writersRecordOf,
} from '../../../shared/host/docker/written-files.ts';
import { ifExists } from '../../../shared/host/files.ts';
import { applyLog } from '../../../shared/host/sqlite-log.ts';
import { parseFileVolume } from '../../../shared/model/data/file-volumes.ts';
import { isSqlite } from '../../../shared/model/data/sqlite.ts';
import type { EngineVolume } from '../engine.ts';
import type { CaptureRequest } from '../tools.ts';
import { UnpausedWriterError } from './pause.ts';

type Writer = { readonly id: string; readonly target: string };

/** Where the host sees a container's mount of the file. The engine cannot be asked during a pause. */
async function viewOf({ id, target }: Writer, path: string): Promise<string | undefined> {
  const file = await stat(path);
  for (const pid of (await readdir('/proc')).filter((name) => /^\d+$/.test(name))) {
    // A process may end at any time.
    const cgroups = await readFile(`/proc/${pid}/cgroup`, 'utf8').catch(() => '');
    const view = `/proc/${pid}/root${target}`;
    const seen = cgroups.includes(id) ? await stat(view).catch(() => undefined) : undefined;
    if (seen?.ino === file.ino && seen.dev === file.dev) return view;
  }
  return undefined;
}

/** SQLite keeps its newest rows, or the way back from a transaction, in a log that only the container has. */
async function applyLogs(path: string, copy: string): Promise<void> {
  const header = headerOf(path);
  if (header === undefined || !isSqlite(header)) return;
  const record = writersRecordOf(path);
  const { writers }: { writers: Writer[] } = existsSync(record)
    ? JSON.parse(readFileSync(record, 'utf8'))
    : { writers: [] };
  const unapplied = new UnpausedWriterError(
    "cannot read an SQLite database's last writes: its container has just ended, or this node cannot see its processes",
  );
  if (existsSync(pendingLogOf(path))) throw unapplied;
  const applied = new Set<string>();
  for (const writer of writers) {
    const view = await viewOf(writer, path);
    if (view === undefined) throw unapplied;
    // The container decides what is at that path.
    const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
    await using log = await ifExists(open(view + (usesWal(path) ? '-wal' : '-journal'), flags));
    const found = await log?.stat();
    if (log === undefined || !found?.isFile() || found.size === 0) continue;
    applied.add(`${found.dev}:${found.ino}`);
    if (usesWal(path) && applied.size > 1)
      throw new Error(`several containers write to the SQLite database ${writer.target}`);
    if (!(await applyLog(`/proc/self/fd/${log.fd}`, copy)))
      throw new Error(`the log of the SQLite database ${writer.target} does not fit it`);
  }
}

type Part = {
  /** Among the request's volumes. */
  readonly index: number;
  readonly base: string;
  readonly dataPath: string;
  /** It gets a `_data` directory with the copy. */
  readonly directory: string;
};

export class FileCaptures {
  readonly #parts: readonly Part[];
  readonly #copied = new Set<Part>();

  private constructor(parts: readonly Part[]) {
    this.#parts = parts;
  }

  static async of(
    { volumes, scratch }: CaptureRequest,
    sources: readonly EngineVolume[],
  ): Promise<FileCaptures> {
    const parts: Part[] = [];
    for (const [index, { name, recordId, filePath }] of volumes.entries()) {
      const [base, dataPath] = [parseFileVolume(name)?.base, sources[index]?.path];
      if (scratch === undefined || base === undefined || dataPath === undefined) continue;
      if (filePath) await linkFile(dataPath, filePath);
      parts.push({ index, base, dataPath, directory: join(scratch, recordId) });
    }
    return new FileCaptures(parts);
  }

  /** The files whose writers must be paused. */
  async paths(): Promise<readonly string[]> {
    const paths = await Promise.all(this.#parts.map(({ dataPath }) => linkedFileOf(dataPath)));
    return paths.flatMap((path) => path ?? []);
  }

  /** Call after the volumes are captured. A restored file that no task has taken yet is in that capture. */
  async copy(paused: readonly string[]): Promise<void> {
    await this[Symbol.asyncDispose]();
    for (const part of this.#parts) {
      const { base, dataPath, directory } = part;
      if ((await restoredFileIn(dataPath)) !== undefined) continue;
      const path = await linkedFileOf(dataPath);
      if (path === undefined)
        throw new Error(`file ${base} has not reached this node yet; start its service`);
      if (!paused.includes(path))
        throw new UnpausedWriterError(`file ${base} was replaced during the capture`);
      const copy = join(directory, '_data', base);
      await mkdir(directory, { recursive: true, mode: 0o700 });
      await mkdir(join(directory, '_data'));
      this.#copied.add(part);
      // The node deletes a file that is as it was sent, once no task uses it.
      if (!existsSync(path)) continue;
      await copyWithAccess(path, copy);
      await applyLogs(path, copy);
    }
  }

  /** The capture's directories, with those of the copies in the place of the empty volumes. */
  replaceIn(directories: readonly string[]): readonly string[] {
    return directories.map(
      (own, index) => [...this.#copied].find((part) => part.index === index)?.directory ?? own,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#copied.clear();
    for (const { directory } of this.#parts) await rm(directory, { recursive: true, force: true });
  }
}
