/**
 * A real Docker Engine for one test: its own data, socket and, by a command prefix, network. It has the
 * image `busybox:latest`, made of this machine's static busybox, and pulls nothing that it has.
 */
import { spawn } from 'node:child_process';
import {
  closeSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { findEngine } from '../../src/main/cli/docker/engine.ts';
import {
  defaultEngineVersion,
  type EngineVersion,
  findDockerd,
  notInstalled,
  requireDockerd,
} from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import {
  endProcess,
  type Finished,
  isAlive,
  missingCommands,
  run,
  signalIfThere,
  tryRun,
} from './run.ts';
import type { Undo } from './undo.ts';
import { until } from './until.ts';

const BUSYBOX = '/bin/busybox';
const START_MS = 120_000;
const STOP_MS = 60_000;

/** Why no engine can run here; undefined when one can. */
export function whyNoEngine(version = defaultEngineVersion()): string | undefined {
  if (process.getuid?.() !== 0) return 'a Docker Engine needs root';
  if (findDockerd(version) === undefined) return notInstalled(version);
  const missing = missingCommands('docker', 'ip', 'nsenter', 'iptables');
  if (missing.length > 0) return `this machine lacks ${missing.join(', ')}`;
  return existsSync(BUSYBOX) ? undefined : `this machine lacks a static ${BUSYBOX}`;
}

export type EngineOptions = {
  /** An existing folder for everything the engine keeps. */
  readonly directory: string;
  readonly undo: Undo;
  /** Stands before `dockerd`, such as `nsenter --net=…`; it must execute it in its own place. */
  readonly prefix?: readonly string[];
  /** Further flags of `dockerd`. */
  readonly flags?: readonly string[];
  /** Default: Docker 28, or the version in `SKEIN_TEST_DOCKER`. */
  readonly version?: EngineVersion;
  /** Whether it pulls the images of swarm tasks. They must then all be in a registry of the test. */
  readonly pulls?: boolean;
  /** An engine of the same version without containers. Copying its images costs less than loading them. */
  readonly imagesOf?: DockerEngine | undefined;
};

export class DockerEngine {
  readonly socketPath: string;
  readonly #options: EngineOptions;
  readonly #directory: string;
  #pid: number | undefined;

  private constructor(options: EngineOptions) {
    this.#options = options;
    this.#directory = options.directory;
    this.socketPath = join(options.directory, 'docker.sock');
  }

  /** Resolves when the engine answers and has its image. */
  static async start(options: EngineOptions): Promise<DockerEngine> {
    const engine = new DockerEngine(options);
    options.undo.add('end the Docker Engine', () => engine.#end());
    if (options.imagesOf !== undefined) engine.#copyImages(options.imagesOf);
    await engine.#launch();
    if (options.imagesOf === undefined) engine.#importImage();
    return engine;
  }

  /** The process id of `dockerd`, which changes with a restart. @throws Error while it is stopped. */
  get pid(): number {
    if (this.#pid === undefined) throw new Error('dockerd is not running');
    return this.#pid;
  }

  /**
   * Stops `dockerd` and keeps its data. With SIGTERM it stops its containers first, unless it runs
   * with `--live-restore`. With SIGKILL they keep running until the engine starts again.
   */
  async stop(signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    const pids = [this.#pid, this.#containerdPid()].filter((pid) => pid !== undefined);
    if (this.#pid !== undefined) signalIfThere(this.#pid, signal);
    await until('dockerd and its containerd exit', STOP_MS, () => !pids.some(isAlive));
    this.#pid = undefined;
    // If nothing reaps the old processes, the next dockerd would take them for running.
    rmSync(this.#containerdPidFile, { force: true });
    rmSync(join(this.#directory, 'pid'), { force: true });
  }

  /** Stops `dockerd` if it is running, starts it with the same data, and resolves when it answers. */
  async restart(): Promise<void> {
    await this.stop();
    await this.#launch();
  }

  async #launch(): Promise<void> {
    const { directory, prefix = [], flags = [], version = defaultEngineVersion() } = this.#options;
    const { program, path } = requireDockerd(version);
    const [command = program, ...args] = [
      ...prefix,
      program,
      `--data-root=${join(directory, 'data')}`,
      `--exec-root=${join(directory, 'exec')}`,
      `--pidfile=${join(directory, 'pid')}`,
      `--host=unix://${this.socketPath}`,
      '--storage-driver=overlay2',
      ...flags,
    ];
    const log = openSync(join(directory, 'dockerd.log'), 'a');
    const offline = this.#options.pulls === true ? '0' : '1';
    const env = { ...process.env, PATH: path, DOCKER_SERVICE_PREFER_OFFLINE_IMAGE: offline };
    const child = spawn(command, args, { stdio: ['ignore', log, log], env });
    closeSync(log);
    const failed = Promise.withResolvers<never>();
    child.on('error', failed.reject);
    this.#pid = child.pid;
    child.unref();
    const up = until('a Docker Engine that answers', START_MS, async () => {
      if (await findEngine(this.socketPath).then(({ isThere }) => isThere)) return 'up';
      return isAlive(this.pid) ? undefined : 'exited';
    });
    if ((await Promise.race([up, failed.promise])) === 'exited') {
      throw new Error(`cannot start dockerd: it exited\n${this.log()}`);
    }
  }

  /** What the engine wrote so far. */
  log(): string {
    return readFileSync(join(this.#directory, 'dockerd.log'), 'utf8');
  }

  /** `docker …` on this engine, whatever comes of it. */
  try(...args: readonly string[]): Promise<Finished> {
    return tryRun('docker', '-H', `unix://${this.socketPath}`, ...args);
  }

  /** What `docker …` prints, trimmed. @throws Error when it fails. */
  async docker(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.try(...args);
    if (code !== 0) throw new Error(`docker ${args.join(' ')}: exit code ${code}\n${stderr}`);
    return stdout.trim();
  }

  /** What a command prints inside a container. It waits while a copy or backup has paused the container. */
  async inside(container: string, ...command: readonly string[]): Promise<string> {
    for (const endMs = Date.now() + 60_000; ; await sleep(200)) {
      try {
        return await this.docker('exec', container, ...command);
      } catch (error) {
        if (!/is paused, unpause|in a paused container/.test(String(error)) || Date.now() > endMs)
          throw error;
      }
    }
  }

  #copyImages(other: DockerEngine): void {
    const [from, to] = [join(other.#directory, 'data'), join(this.#directory, 'data')];
    mkdirSync(to, { recursive: true });
    run('cp', '--archive', join(from, 'image'), join(from, 'overlay2'), to);
  }

  #importImage(): void {
    const root = join(this.#directory, 'image');
    const tar = join(this.#directory, 'image.tar');
    mkdirSync(join(root, 'bin'), { recursive: true });
    mkdirSync(join(root, 'tmp'));
    copyFileSync(BUSYBOX, join(root, 'bin', 'busybox'));
    for (const applet of run(BUSYBOX, '--list').trim().split('\n')) {
      if (applet !== 'busybox') symlinkSync('busybox', join(root, 'bin', applet));
    }
    run('tar', '-C', root, '-cf', tar, '.');
    run('docker', '-H', `unix://${this.socketPath}`, 'import', tar, 'busybox:latest');
    rmSync(tar);
  }

  get #containerdPidFile(): string {
    return join(this.#directory, 'exec', 'containerd', 'containerd.pid');
  }

  #containerdPid(): number | undefined {
    const file = this.#containerdPidFile;
    return existsSync(file) ? Number(readFileSync(file)) : undefined;
  }

  /** Kills the containers that outlived `dockerd`, and their shims. */
  #killOrphans(): void {
    const containerd = join(this.#directory, 'exec', 'containerd');
    const processes = run('ps', '-eww', '-o', 'pid=,ppid=,args=')
      .split('\n')
      .map((line) => line.trim().split(/\s+/));
    const socket = join(containerd, 'containerd.sock');
    const shims = new Set(processes.filter((words) => words.includes(socket)).map(([pid]) => pid));
    for (const [pid, parent] of processes) {
      if (shims.has(pid) || shims.has(parent)) signalIfThere(Number(pid), 'SIGKILL');
    }
  }

  /** Containers, the engine, its containerd, and whatever is still mounted. */
  #end(): void {
    const containerd = this.#containerdPid();
    if (this.#pid !== undefined && isAlive(this.#pid) && existsSync(this.socketPath)) {
      const docker = ['docker', '-H', `unix://${this.socketPath}`] as const;
      const remove = `${docker.join(' ')} ps -aq | xargs -r ${docker.join(' ')} rm -f`;
      run('timeout', '30', 'sh', '-c', `${remove} || true`);
    }
    if (this.#pid !== undefined) endProcess(this.#pid, 15_000);
    if (containerd !== undefined) endProcess(containerd, 5000);
    this.#killOrphans();
    const mounts = readFileSync('/proc/self/mounts', 'utf8')
      .split('\n')
      .map((line) => line.split(' ')[1] ?? '')
      .filter((path) => path.startsWith(`${this.#directory}/`));
    for (const path of mounts.toReversed()) run('umount', '-l', path);
  }
}
