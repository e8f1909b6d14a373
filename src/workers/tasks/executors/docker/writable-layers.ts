/**
 * Gives a restarted task the files that its last container wrote outside its mounts (DOC210).
 *
 * Compose starts the same container again. A task cannot, because it has addresses, secrets and a log of its own, and
 * Docker 28 cannot give an existing container the MAC address by which other hosts reach it. So the task gets a new
 * container, and the node moves the old one's *writable layer* into it before the start. That layer is the upper
 * directory of an overlay mount, so one rename moves it, whatever its size, with its deletions and attributes. A copy
 * through Docker's API would take as long as the files are large, and `docker commit` would add a layer for each restart.
 */
import { mkdir, readdir, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type Docker from 'dockerode';
import { call } from '../../../../shared/host/docker/calls.ts';
import { isVisible } from '../../../../shared/host/docker/written-volumes.ts';
import { run } from '../../../../shared/host/run.ts';
import { NEVER } from './interruption.ts';

type Inspected = Docker.ContainerInspectInfo;

const CTR_TIMEOUT_MS = 30_000;

/** The part of the engine's description that is used. Engines before 27.1 do not name their containerd. */
export type StorageInfo = {
  readonly DockerRootDir: string;
  readonly Driver?: string;
  readonly Containerd?: {
    readonly Address: string;
    readonly Namespaces: { readonly Containers: string };
  };
};

export type Layer = { readonly container: Inspected; readonly path: string };

type Locate = (container: Inspected) => Promise<string | undefined>;

const inGraphDriver: Locate = ({ GraphDriver }) =>
  Promise.resolve(Reflect.get(GraphDriver.Data, 'UpperDir'));

/** With containerd's image store, only containerd knows the directory. */
function inSnapshotter({ Address, Namespaces }: NonNullable<StorageInfo['Containerd']>): Locate {
  const snapshots = ['--address', Address, '--namespace', Namespaces.Containers, 'snapshots'];
  return async ({ Id }) => {
    const args = [...snapshots, '--snapshotter', 'overlayfs', 'mounts', '/', Id];
    return /upperdir=([^,\n]+)/.exec(await run('ctr', args, { timeoutMs: CTR_TIMEOUT_MS }))?.[1];
  };
}

/**
 * A container gets this file beside its layer just before the layer arrives. The name has the inode, which a rename
 * keeps, so the file shows whether the rename has happened, also after a crash.
 */
const receiptOf = async (layer: string, beside: string): Promise<string> =>
  join(dirname(beside), `skein-layer-${(await stat(layer, { bigint: true })).ino}`);

async function locatorFor({
  Driver,
  Containerd,
  DockerRootDir,
}: StorageInfo): Promise<Locate | undefined> {
  if (process.getuid?.() !== 0 || !(await isVisible(join(DockerRootDir, 'containers'))))
    return undefined;
  if (Driver === 'overlayfs' && Containerd) return inSnapshotter(Containerd);
  return Driver === 'overlay2' ? inGraphDriver : undefined;
}

export class WritableLayers {
  readonly #docker: Docker;
  #info: StorageInfo | undefined;
  #locate: Locate | undefined;

  constructor(docker: Docker) {
    this.#docker = docker;
  }

  /** Whether this process can move the engine's layers. @param info its newest description, if the caller has one */
  async isSupported(info = this.#info): Promise<boolean> {
    if (info === undefined || info !== this.#info) {
      const known: StorageInfo = info ?? (await call(() => this.#docker.info()));
      this.#locate = await locatorFor(known);
      this.#info = known;
    }
    return this.#locate !== undefined;
  }

  async of(container: Inspected): Promise<Layer> {
    const path = await this.#locate?.(container);
    if (path === undefined) throw new Error(`container ${container.Id} has no overlay directory`);
    return { container, path };
  }
}

/** Whether the layer has the slot's files: its container has run, or it has got them for a start that did not happen. */
export const hasFiles = async ({ container, path }: Layer): Promise<boolean> =>
  container.State.StartedAt !== NEVER || isVisible(await receiptOf(path, path));

/** Neither container may run, and both must have the same image. The old one is left without its files. */
export async function moveLayer(from: Layer, to: Layer): Promise<void> {
  await writeFile(await receiptOf(from.path, to.path), '');
  // The engine has created mount points there, and creates them again at the start.
  for (const name of await readdir(to.path)) await rm(join(to.path, name), { recursive: true });
  await rename(from.path, to.path);
  await mkdir(from.path);
}
