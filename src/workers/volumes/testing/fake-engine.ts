/** A Docker Engine for tests: its volumes are real directories, and its containers are entries in a map. */
import { execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Pool } from '../../../shared/host/pool/pool.ts';
import type { VolumePlace } from '../../../shared/model/data/pool.ts';
import type { EngineVolume, Labels, VolumeEngine, VolumeUser } from '../engine.ts';
import { type TestPool, testPool } from './pool.ts';

type Container = Omit<VolumeUser, 'id' | 'name' | 'isPaused'> & {
  volume: string;
  isPaused: boolean;
};

export const FILE_SYSTEMS = ['ext4', 'xfs', 'btrfs'] as const;

/** A tmpfs of this size, or a file system in a loop file. Both need root. */
export type Disk = number | (typeof FILE_SYSTEMS)[number];

/** For a test's `skip` option. */
export const whyNoDisk = (type: string): string | false =>
  (!existsSync('/dev/loop-control') ||
    spawnSync('sh', [
      '-c',
      `command -v mkfs.${type} && { grep -w ${type} /proc/filesystems || modprobe ${type}; }`,
    ]).status !== 0) &&
  `needs loop devices, ${type} and mkfs.${type}`;

/** XFS refuses a smaller size. The file is sparse. */
const LOOP_MOUNT =
  'truncate -s 400M "$2.img" && "mkfs.$1" -q "$2.img" && mount -o loop "$2.img" "$2"';

export class FakeEngine implements VolumeEngine, Disposable {
  readonly directory = mkdtempSync(join(tmpdir(), 'skein-volumes-'));
  readonly root = join(this.directory, 'volumes');
  readonly socket = join(this.directory, 'engine.sock');
  readonly containers = new Map<string, Container>();
  /** The volumes to which a container that has never started refers. */
  readonly unstarted = new Set<string>();
  /** `pause ID`, `unpause ID`, `stop ID` and `exec COMMAND`, in order. */
  readonly calls: string[] = [];
  /** Runs before the engine responds to one of those calls, and may throw for `exec`. */
  onCall: (call: string) => void | Promise<void> = () => undefined;
  readonly #labels = new Map<string, Labels>();
  readonly #server = createServer(({ url = '' }, response) => {
    if (url === '/_ping') response.end('OK');
    else void this.#pause(url).then((status) => response.writeHead(status).end());
  });
  readonly #pooled = new Set<string>();
  #pool: TestPool | undefined;
  #isMounted = false;

  /** @param disk holds the volumes */
  static async start(disk?: Disk): Promise<FakeEngine> {
    const engine = new FakeEngine();
    mkdirSync(engine.root);
    if (typeof disk === 'number') {
      execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${disk}`, 'tmpfs', engine.root]);
    } else if (disk !== undefined) {
      execFileSync('sh', ['-c', LOOP_MOUNT, 'sh', disk, engine.root], { stdio: 'pipe' });
    }
    engine.#isMounted = disk !== undefined;
    await once(engine.#server.listen(engine.socket), 'listening');
    return engine;
  }

  [Symbol.dispose](): void {
    this.#server.close().closeAllConnections();
    this.#pool?.[Symbol.dispose]();
    if (this.#isMounted) execFileSync('umount', ['--lazy', this.root]);
    rmSync(this.directory, { recursive: true });
  }

  /** Needs what `whyNoDisk('btrfs')` checks. */
  async addPool(bytes?: number): Promise<Pool> {
    this.#pool = await testPool(this.directory, bytes);
    return this.#pool.pool;
  }

  async pool(): Promise<Pool | undefined> {
    return this.#pool?.pool;
  }

  #poolOf(name: string): Pool | undefined {
    return this.#pooled.has(name) ? this.#pool?.pool : undefined;
  }

  pathOf(name: string): string {
    return join(this.#poolOf(name)?.volumesPath ?? this.root, name, '_data');
  }

  get names(): readonly string[] {
    return readdirSync(this.root).toSorted();
  }

  run(id: string, volume: string, rest: Partial<Container> = {}): void {
    this.containers.set(id, { volume, writes: true, isPaused: false, isTask: true, ...rest });
  }

  async find(name: string): Promise<EngineVolume | undefined> {
    if (!existsSync(join(this.root, name))) return undefined;
    await this.#poolOf(name)?.requireMounted();
    const isPooled = this.#pooled.has(name);
    return { path: this.pathOf(name), isPooled, labels: this.#labels.get(name) ?? {} };
  }

  async create(name: string, labels: Labels = {}, place?: VolumePlace): Promise<EngineVolume> {
    const found = await this.find(name);
    if (found !== undefined) return found;
    const isPooled = place === 'pool';
    if (isPooled) {
      if (this.#pool === undefined) throw new Error('the node has no volume pool');
      await this.#pool.pool.createDirectory(name);
      this.#pooled.add(name);
    }
    mkdirSync(join(this.root, name, '_data'), { recursive: true });
    this.#labels.set(name, labels);
    return { path: this.pathOf(name), isPooled, labels };
  }

  async remove(name: string): Promise<boolean> {
    if (this.unstarted.has(name) || (await this.users([name])).length > 0) return false;
    rmSync(join(this.root, name), { recursive: true, force: true });
    if (this.#pooled.delete(name)) await this.#pool?.pool.deleteDirectory(name);
    return true;
  }

  async holders(name: string): Promise<readonly string[]> {
    return (await this.users([name])).filter(({ isTask }) => !isTask).map(({ id }) => id);
  }

  async users(names: readonly string[]): Promise<readonly VolumeUser[]> {
    return [...this.containers]
      .filter(([, { volume }]) => names.includes(volume))
      .map(([id, user]) => ({ id, name: id, ...user }));
  }

  removeUnstarted(name: string): Promise<void> {
    this.unstarted.delete(name);
    return Promise.resolve();
  }

  async stop(id: string): Promise<void> {
    await this.#called(`stop ${id}`);
    this.containers.delete(id);
  }

  exec(_id: string, command: readonly string[]): Promise<void> {
    return this.#called(`exec ${command.join(' ')}`);
  }

  async #called(call: string): Promise<void> {
    this.calls.push(call);
    await this.onCall(call);
  }

  async #pause(url: string): Promise<number> {
    const [, , id = '', action] = url.split('/');
    const container = this.containers.get(id);
    if (container === undefined) return 404;
    if (container.isPaused === (action === 'pause')) return 409;
    container.isPaused = action === 'pause';
    await this.#called(`${action} ${id}`);
    return 204;
  }
}
