/**
 * The archive with which each container on a volume has started, so that the node can put its files back (SENT6).
 * They lie beside the volume's data, where no container can reach them, as `DIGEST.CONTAINER`.
 */
import * as fs from 'node:fs/promises';
import { join } from 'node:path';
import { ifExists } from '../../../../../shared/host/files.ts';
import { digestOf } from '../../../../../shared/host/sent-manifest.ts';

export type Held = { readonly archive: string; readonly container: string; readonly path: string };

/** Use it only while holding the volume's lock. */
export class HeldArchives {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  async list(): Promise<readonly Held[]> {
    return ((await ifExists(fs.readdir(this.#directory))) ?? []).map((name) => {
      const [archive = '', container = ''] = name.split('.');
      return { archive, container, path: join(this.#directory, name) };
    });
  }

  /** Deletes the archives of all other containers, and returns those that stay. */
  async keepOnly(containers: Pick<ReadonlySet<string>, 'has'>): Promise<readonly Held[]> {
    const all = await this.list();
    for (const { container, path } of all) if (!containers.has(container)) await fs.unlink(path);
    return all.filter(({ container }) => containers.has(container));
  }

  async add(container: string, data: Uint8Array): Promise<void> {
    const archive = digestOf(data);
    const same = (await this.list()).filter((each) => each.archive === archive);
    if (same.some((each) => each.container === container)) return;
    const path = join(this.#directory, `${archive}.${container}`);
    if (same[0] !== undefined) return fs.link(same[0].path, path);
    await fs.mkdir(this.#directory, { recursive: true, mode: 0o700 });
    const partial = join(this.#directory, 'partial');
    await fs.writeFile(partial, data, { mode: 0o600, flush: true });
    await fs.rename(partial, path);
  }
}
