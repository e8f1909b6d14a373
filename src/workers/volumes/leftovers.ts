/** Notes of what a capture must undo. If any remain after a crash, the node starts the thread to undo them. */
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ifExists } from '../../shared/host/files.ts';
import { LEFTOVERS_DIRECTORY } from '../../shared/lanes/volume-thread.ts';

/** A paused container by its id; or by its name, a capture's engine volume or one that has snapshots. */
type Kind = 'paused' | 'capture' | 'snapshots';

export class Leftovers {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = join(directory, LEFTOVERS_DIRECTORY);
  }

  async add(kind: Kind, name: string): Promise<void> {
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    await writeFile(join(this.#directory, `${kind}.${name}`), '');
  }

  delete(kind: Kind, name: string): Promise<void> {
    return rm(join(this.#directory, `${kind}.${name}`), { force: true });
  }

  async list(kind: Kind): Promise<readonly string[]> {
    const files = (await ifExists(readdir(this.#directory))) ?? [];
    return files
      .filter((file) => file.startsWith(`${kind}.`))
      .map((file) => file.slice(kind.length + 1));
  }
}
