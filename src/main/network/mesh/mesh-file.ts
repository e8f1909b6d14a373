/**
 * Keeps the mesh's tables in the state directory, so that ports, names and tunnels work after a restart before
 * any manager answers (NODE30). The file is a cache: the node works without it.
 */
import { whyOf } from '../../../shared/kit/why.ts';
import type { Log } from '../../log.ts';
import { CacheFile } from '../../orchestration/agent/cache-file.ts';
import { MeshTables } from './mesh-tables.ts';

const UNTIL_THEN = 'until a manager responds, only loopback ports of local tasks are served';

export type MeshFileOptions = {
  readonly directory: string;
  /** The key of the node's task database. */
  readonly key: Uint8Array;
  /** Whether the node starts for the first time, and so cannot have the file. */
  readonly isNewNode: boolean;
  readonly log: Log;
};

export class MeshFile {
  /** Every change to these tables is written. */
  readonly tables: MeshTables;
  readonly #file: CacheFile;

  private constructor(file: CacheFile, tables: MeshTables) {
    this.#file = file;
    this.tables = tables;
    tables.onChange = (isUrgent) => file.changed(isUrgent);
  }

  /** Never rejects: a file that is missing or unreadable is logged, and the tables are empty. */
  static async open({ directory, key, isNewNode, log }: MeshFileOptions): Promise<MeshFile> {
    let tables = new MeshTables();
    const encode = (): Uint8Array => tables.encode();
    const file = new CacheFile({ directory, name: 'mesh.bin', key, encode, log });
    try {
      const bytes = await file.read();
      if (bytes !== undefined) tables = MeshTables.decode(bytes);
      else if (!isNewNode) log.info({ file: file.path }, `no saved routes; ${UNTIL_THEN}`);
    } catch (error) {
      const fields = { file: file.path, reason: whyOf(error) };
      log.warn(fields, `cannot read the saved routes; ${UNTIL_THEN}`);
    }
    return new MeshFile(file, tables);
  }

  /** Writes what has changed since the last write, and nothing after that. */
  close(): Promise<void> {
    return this.#file.close();
  }
}
