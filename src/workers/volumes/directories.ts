/**
 * Directories that hold a copy of a volume, or data that was set aside. Each is an engine volume, so that it is on
 * the volume's file system and a user can mount it. A file beside its `_data` says what it holds.
 */
import { mkdir, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import {
  type DirectoryState,
  readDirectoryState,
  stateFileOf,
} from '../../shared/host/docker/directory-state.ts';
import { writeFileAtomic } from '../../shared/host/files.ts';
import { createSubvolume, deleteSubvolumes } from '../../shared/host/pool/btrfs.ts';
import type { VolumePlace } from '../../shared/model/data/pool.ts';
import { DIRECTORY_LABEL } from '../../shared/model/data/volume-marker.ts';
import { directoryVolumeName } from '../../shared/model/data/volumes.ts';
import type { EngineVolume, VolumeEngine } from './engine.ts';
import { clear } from './files.ts';

export function directoryName(volume: string, id: string): string {
  if (!/^[\w.-]+$/.test(id)) throw new Error(`invalid directory id ${JSON.stringify(id)}`);
  return directoryVolumeName(volume, id);
}

export class Directory {
  readonly name: string;
  /** Its `_data` directory. */
  readonly path: string;
  readonly isPooled: boolean;
  readonly #stateFile: string;

  private constructor(name: string, { path, isPooled }: EngineVolume) {
    this.name = name;
    this.path = path;
    this.isPooled = isPooled;
    this.#stateFile = stateFileOf(path);
  }

  static async find(
    engine: VolumeEngine,
    volume: string,
    id: string,
  ): Promise<Directory | undefined> {
    const name = directoryName(volume, id);
    const found = await engine.find(name);
    return found && new Directory(name, found);
  }

  /** Creates it if necessary, in that place. An existing one stays where it is. */
  static async open(
    engine: VolumeEngine,
    volume: string,
    id: string,
    place?: VolumePlace,
  ): Promise<Directory> {
    const name = directoryName(volume, id);
    const created = await engine.create(name, { [DIRECTORY_LABEL]: volume }, place);
    await ensureData(engine, name, created);
    return new Directory(name, created);
  }

  state(): Promise<DirectoryState> {
    return readDirectoryState(this.path);
  }

  setState(state: DirectoryState): Promise<void> {
    return writeFileAtomic(this.#stateFile, `${JSON.stringify(state)}\n`, { mode: 0o644 });
  }

  /** Works on a full disk. In the pool, it also deletes the snapshots beside `_data`. */
  async clear(): Promise<void> {
    await rm(this.#stateFile, { force: true });
    if (!this.isPooled) return clear(this.path);
    await deleteSubvolumes(dirname(this.path));
    await createSubvolume(this.path);
  }
}

/** Gives a volume an empty `_data`, unless it has one. */
export async function ensureData(
  engine: VolumeEngine,
  name: string,
  { path, isPooled }: Pick<EngineVolume, 'path' | 'isPooled'>,
): Promise<void> {
  if (isPooled) await (await engine.pool())?.createData(name);
  else await mkdir(path, { recursive: true });
}

/** @throws if a container refers to the directory */
export async function discard(engine: VolumeEngine, volume: string, id: string): Promise<void> {
  const name = directoryName(volume, id);
  if (!(await engine.remove(name))) throw new Error(`a container uses volume ${name}`);
}
