/**
 * Keeps a volume's manifest out of the containers' sight (SENT10). The file lies beside the data, and so stays on this
 * node. Each sent path also has its record in a mark, from which the manifest is rebuilt after a move, a failover or a
 * restore. The mark of the top directory has the rest, and names the file that belongs to this data.
 */
import { existsSync } from 'node:fs';
import * as fs from 'node:fs/promises';
import { join, posix } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { LIST_BYTES_MAX, type Outline } from '../../../../../shared/host/file-archive.ts';
import { ifExists } from '../../../../../shared/host/files.ts';
import { STATE_DIRECTORY } from '../../../../../shared/model/data/sent-archives.ts';
import { childrenOf } from './container-writes.ts';
import {
  digestOf,
  type Manifest,
  manifestText,
  NO_MANIFEST,
  parseManifest,
  type PathRecord,
  recordOf,
} from '../../../../../shared/host/sent-manifest.ts';
import { markAt, setMark } from './marks.ts';
import { moveIn } from './move-in.ts';
import type { OpenDirectory } from './open-directory.ts';
import { privateDirectory, removeIfEmpty } from './private-directory.ts';

const NAME = 'manifest';
/** In a volume of version 0.3, and in one that cannot have marks. */
export const MANIFEST = `${STATE_DIRECTORY}/${NAME}`;

/** So many fit into a mark. */
const MARKED_SENDERS_MAX = 12;
const MARKS_PER_TURN = 200;

/** The archive of the task that is about to start. */
type Expected = { readonly archive: string; readonly outline: () => Outline };

async function readIn(parent: OpenDirectory, name: string): Promise<Manifest | undefined> {
  await using state = await parent.directory(STATE_DIRECTORY);
  const text = await state?.read(name, 2 * LIST_BYTES_MAX);
  return text && parseManifest(text.toString());
}

async function writeIn(parent: OpenDirectory, name: string, text: string, staging: string) {
  await using state = await privateDirectory(parent, STATE_DIRECTORY);
  const { uid, gid } = await state.handle.stat();
  const staged = join(staging, NAME);
  await fs.writeFile(staged, text, { mode: 0o600, flush: true });
  await fs.chown(staged, uid, gid);
  await moveIn(staged, state, name, true);
  await state.handle.sync();
}

/** A mark is a manifest of one path. It has the path, so that a file that a container has moved becomes its own. */
function markOf(path: string, { sent }: Manifest, others = NO_MANIFEST): string {
  const record = sent.get(path);
  return manifestText({ ...others, sent: new Map(record && [[path, record]]) });
}

export class ManifestStore {
  readonly #root: OpenDirectory;
  readonly #outside: OpenDirectory;
  readonly #isReadOnly: boolean;

  /** @param isReadOnly the volume never moves, and needs no marks */
  constructor(root: OpenDirectory, outside: OpenDirectory, isReadOnly: boolean) {
    this.#root = root;
    this.#outside = outside;
    this.#isReadOnly = isReadOnly;
  }

  /** `isStored` is false for a manifest that is not yet beside the data. */
  async read(expected?: Expected): Promise<{ manifest: Manifest; isStored: boolean }> {
    if (this.#isReadOnly)
      return { manifest: (await readIn(this.#outside, NAME)) ?? NO_MANIFEST, isStored: true };
    const inside = await readIn(this.#root, NAME);
    if (inside !== undefined) return { manifest: inside, isStored: false };
    const [name = NAME, top = ''] = markAt(this.#root.at('.'))?.split('\n') ?? [];
    // Files that were sent here have no marks if another program has copied the volume.
    if (top === '' && !existsSync(this.#outside.at(STATE_DIRECTORY)))
      return { manifest: NO_MANIFEST, isStored: false };
    const stored = await readIn(this.#outside, posix.basename(name));
    if (stored !== undefined) return { manifest: stored, isStored: true };
    return { manifest: await this.#rebuild(parseManifest(top), expected), isStored: false };
  }

  async write(manifest: Manifest, staging: string): Promise<void> {
    const text = manifestText(manifest);
    if (this.#isReadOnly) return writeIn(this.#outside, NAME, text, staging);
    const name = digestOf(text);
    await writeIn(this.#outside, name, text, staging);
    const senders = manifest.senders.slice(-MARKED_SENDERS_MAX);
    const top = `${name}\n${markOf('', manifest, { ...manifest, senders })}`;
    if ((await this.#markPaths(manifest)) && setMark(this.#root.at('.'), top)) {
      await this.#root.handle.sync();
      await using state = await this.#root.directory(STATE_DIRECTORY);
      if (state !== undefined) {
        await ifExists(fs.unlink(state.at(NAME)));
        await removeIfEmpty(this.#root.at(STATE_DIRECTORY));
      }
    } else await writeIn(this.#root, NAME, text, staging);
    const directory = this.#outside.at(STATE_DIRECTORY);
    for (const other of await fs.readdir(directory))
      if (other !== name) await fs.unlink(join(directory, other));
  }

  /** Returns false if a path that exists cannot be marked. */
  async #markPaths(manifest: Manifest): Promise<boolean> {
    for (const [parent, paths] of childrenOf(manifest.sent.keys())) {
      await using directory = await this.#root.descend(parent);
      if (directory === undefined) continue;
      for (const [index, path] of paths.entries()) {
        const at = directory.at(posix.basename(path));
        const isMarked = setMark(at, markOf(path, manifest));
        if (!isMarked && existsSync(at)) return false;
        if (index % MARKS_PER_TURN === 0) await setImmediate();
      }
    }
    return true;
  }

  /**
   * A file that a container has replaced or deleted has lost its mark. The expected archive says what had been sent
   * there, so that the container's change stays. If the data has another archive, a missing file may just be newer.
   */
  async #rebuild(top: Manifest, expected: Expected | undefined): Promise<Manifest> {
    const assumed = new Map(expected?.outline().map((entry) => [entry.path, recordOf(entry)]));
    const isExpected = top.archive === expected?.archive;
    const sent = new Map<string, PathRecord>([...(isExpected ? assumed : []), ...top.sent]);
    const walk = async (directory: OpenDirectory, parent: string): Promise<void> => {
      for await (const found of await fs.opendir(directory.at('.'))) {
        const path = posix.join(parent, found.name);
        const mark = markAt(directory.at(found.name));
        const marked = mark === undefined ? undefined : parseManifest(mark).sent.get(path);
        const record = marked ?? assumed.get(path);
        if (record !== undefined) sent.set(path, record);
        const mayHaveMarks = record !== undefined || path.startsWith(STATE_DIRECTORY);
        if (!found.isDirectory() || !mayHaveMarks) continue;
        await using below = await directory.directory(found.name);
        if (below !== undefined) await walk(below, path);
      }
    };
    await walk(this.#root, '');
    // A copy without a pause may have been made during an update.
    return { ...top, archive: '', sent };
  }
}
