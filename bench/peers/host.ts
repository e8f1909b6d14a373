/**
 * The environment of one compared system: a network namespace, and a Docker 28 engine whose
 * container starts are recorded.
 */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { existsSync, globSync, mkdirSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import Docker from 'dockerode';
import { DockerEngine } from '../../test/support/dockerd.ts';
import type { LabNetwork, Namespace } from '../../test/support/lab-network.ts';
import { run, tryRun } from '../../test/support/run.ts';
import type { Undo } from '../../test/support/undo.ts';
import { until } from '../../test/support/until.ts';

/** The image that all subjects run. Its tag is not `latest`, which Nomad always pulls. */
export const IMAGE = 'bench:1';

/** The timeout of each wait. It is generous, because it only ends a run that has failed. */
export const TIMEOUT_MS = 300_000;

/** Removes the cgroups that remain when an engine is killed while it has containers. */
function removeCgroups(directory: string): void {
  for (const id of globSync('*', { cwd: join(directory, 'data', 'containers') })) {
    for (const cgroup of globSync(`/sys/fs/cgroup/{,*/}docker/${id}`)) {
      // It may be removed already, because with cgroup v1 one hierarchy can have several paths.
      if (existsSync(cgroup)) rmdirSync(cgroup);
    }
  }
}

export class Host {
  readonly directory: string;
  readonly namespace: Namespace;
  readonly engine: DockerEngine;
  readonly #api: Docker;
  /** The engine's timestamps of all `start` events so far, in milliseconds since the epoch. */
  readonly #startsMs: number[] = [];
  readonly #events = new EventEmitter();

  private constructor(directory: string, namespace: Namespace, engine: DockerEngine) {
    this.directory = directory;
    this.namespace = namespace;
    this.engine = engine;
    this.#api = new Docker({ socketPath: engine.socketPath });
  }

  /**
   * Starts the namespace and the engine. Stopping the engine unmounts everything below `directory`.
   */
  static async start(directory: string, network: LabNetwork, undo: Undo): Promise<Host> {
    mkdirSync(directory);
    const namespace = network.namespace();
    // Remove the default route, so that no subject can reach a registry or anything else outside
    // this host.
    run('ip', '-n', namespace.name, 'route', 'del', 'default');
    const { prefix } = namespace;
    const flags = ['--bip=172.31.255.1/24'];
    undo.add("remove the containers' cgroups", () => removeCgroups(directory));
    const engine = await DockerEngine.start({ directory, undo, prefix, flags, version: '28' });
    await engine.docker('tag', 'busybox:latest', IMAGE);
    const host = new Host(directory, namespace, engine);
    await host.#watchStarts(undo);
    return host;
  }

  async #watchStarts(undo: Undo): Promise<void> {
    const abort = new AbortController();
    undo.add("close the engine's events", () => abort.abort());
    const filters = JSON.stringify({ type: ['container'], event: ['start'] });
    const input = await this.#api.getEvents({ filters, abortSignal: abort.signal });
    createInterface({ input })
      .on('line', (line) => {
        const { timeNano }: { readonly timeNano: number } = JSON.parse(line);
        this.#startsMs.push(timeNano / 1e6);
        this.#events.emit('start');
      })
      .on('error', (error) => {
        if (!abort.signal.aborted) this.#events.emit('error', error);
      });
  }

  /** Runs a command in the namespace and returns its output. @throws Error if it fails. */
  async run(...words: readonly string[]): Promise<string> {
    const [program = '', ...args] = [...this.namespace.prefix, ...words];
    const { code, stdout, stderr } = await tryRun(program, ...args);
    if (code !== 0) throw new Error(`${words.join(' ')}: exit code ${code}\n${stdout}${stderr}`);
    return stdout;
  }

  /** Milliseconds from the call of `act` until the engine has started `count` more containers. */
  async timeStarts(count: number, act: () => unknown): Promise<number> {
    const before = this.#startsMs.length;
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const fromMs = Date.now();
    await act();
    while (this.#startsMs.length < before + count) {
      await once(this.#events, 'start', { signal }).catch((cause: unknown) => {
        const started = this.#startsMs.length - before;
        throw new Error(`only ${started} of ${count} containers started`, { cause });
      });
    }
    return Math.max(...this.#startsMs.slice(before, before + count)) - fromMs;
  }

  /** The IDs of the running containers, after checking their number, image and network. */
  async expectRunning(count: number): Promise<string[]> {
    const containers = await until(`${count} containers run`, TIMEOUT_MS, async () => {
      const running = await this.#api.listContainers();
      return running.length === count && running;
    });
    const { Id: image } = await this.#api.getImage(IMAGE).inspect();
    for (const { ImageID, NetworkSettings } of containers) {
      assert.equal(ImageID, image);
      assert.deepEqual(Object.keys(NetworkSettings.Networks), ['bridge']);
    }
    return containers.map(({ Id }) => Id);
  }

  /** The main process of a container. */
  async pidOf(container: string): Promise<number> {
    const { State } = await this.#api.getContainer(container).inspect();
    assert(State.Pid > 0, `container ${container} is not running`);
    return State.Pid;
  }

  async untilEmpty(): Promise<void> {
    await until('all containers are removed', TIMEOUT_MS, async () => {
      return (await this.#api.listContainers({ all: true })).length === 0;
    });
  }
}
