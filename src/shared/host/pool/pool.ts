/** The directories of volumes in a mounted pool. */
import { access, chown, constants, lstat, mkdir, rename, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { whyOf } from '../../kit/why.ts';
import { poolPathOf } from '../../model/data/pool.ts';
import { ifExists, isEmpty, syncDirectory } from '../files.ts';
import { createSubvolume, deleteSubvolumes, isOnBtrfs } from './btrfs.ts';
import { whileLocked } from '../file-lock.ts';
import { mountPool } from './mount.ts';

export const isVolumeName = (name: string): boolean => /^[a-z\d][\w.-]*$/i.test(name);

export class Pool {
  readonly dockerRoot: string;
  /** Its mount point. */
  readonly path: string;
  readonly volumesPath: string;
  /** Has the data of volumes that were removed from Docker by hand, and whose name was then used again. */
  readonly removedPath: string;
  readonly lockFile: string;

  constructor(dockerRoot: string) {
    this.dockerRoot = dockerRoot;
    this.path = poolPathOf(dockerRoot);
    this.volumesPath = join(this.path, 'volumes');
    this.removedPath = join(this.path, 'removed');
    this.lockFile = `${this.path}.lock`;
  }

  /** Nothing creates `volumes` in the bare mount point. */
  isMounted(): Promise<boolean> {
    return isOnBtrfs(this.volumesPath);
  }

  /** Mounts it if necessary. @throws if that fails, so that nothing takes a volume in it for missing or empty */
  async requireMounted(): Promise<void> {
    if (await this.isMounted()) return;
    const failure = await mountPool(this.dockerRoot).then(
      () => 'another file system is mounted there',
      whyOf,
    );
    if (!(await this.isMounted()))
      throw new Error(`the volume pool ${this.path} is not mounted: ${failure.split('\n')[0]}`);
  }

  /** btrfs becomes read-only after an error of its disk. */
  async requireWritable(): Promise<void> {
    await this.requireMounted();
    await access(this.volumesPath, constants.W_OK).catch((cause: unknown) => {
      throw new Error(`the volume pool ${this.path} is read-only; see "dmesg" on its host`, {
        cause,
      });
    });
  }

  /** It has `_data`, the marker, and the volume's snapshots. */
  directoryOf(name: string): string {
    if (!isVolumeName(name)) throw new Error(`invalid volume name ${JSON.stringify(name)}`);
    return join(this.volumesPath, name);
  }

  /** Makes changes to Docker's volume and to its directory one step for the other threads of this process. */
  exclusively<T>(work: () => Promise<T>): Promise<T> {
    return whileLocked(this.lockFile, 'a', work);
  }

  /** For a volume that Docker does not have. Data that an earlier volume has left is kept under `removed` (POOL3). */
  async createDirectory(name: string): Promise<void> {
    await this.requireMounted();
    const directory = this.directoryOf(name);
    if (await isEmpty(join(directory, '_data'))) {
      await this.deleteDirectory(name);
    } else {
      await mkdir(this.removedPath, { recursive: true });
      const time = new Date().toISOString().replaceAll(/[-:.]/g, '');
      await rename(directory, join(this.removedPath, `${name}.${time}`));
    }
    await this.createData(name);
  }

  /** Creates an empty `_data`, unless there is one. */
  async createData(name: string): Promise<void> {
    await this.requireMounted();
    const path = join(this.directoryOf(name), '_data');
    if ((await ifExists(lstat(path))) !== undefined) return;
    await mkdir(dirname(path), { recursive: true });
    await createSubvolume(path);
    // With userns-remap, Docker's data root is named after the owner that a container's root has.
    const [, uid = 0, gid = 0] = /^(\d+)\.(\d+)$/.exec(basename(this.dockerRoot)) ?? [];
    await chown(path, Number(uid), Number(gid));
    await Promise.all([path, dirname(path), this.volumesPath].map(syncDirectory));
  }

  /** The data goes first, so that what a crash leaves does not count as a removed volume's data. */
  async deleteDirectory(name: string): Promise<void> {
    await this.requireMounted();
    const directory = this.directoryOf(name);
    await deleteSubvolumes(join(directory, '_data'));
    await deleteSubvolumes(directory);
    await rm(directory, { recursive: true, force: true });
  }
}
