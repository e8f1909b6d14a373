/**
 * A cluster of real parts on one machine: a manager and a Skein worker in processes of their own, and
 * a Docker Engine in a network namespace. Everything is gone after `undo`, whatever happened.
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { realEnv } from '../../src/main/env.ts';
import { silentLog } from '../../src/main/log.ts';
import type { Node } from '../../src/main/runtime/node/node.ts';
import { NodeSpecAvailability } from '../../src/shared/wire/gen/specs.ts';
import { NodeRole } from '../../src/shared/wire/gen/types.ts';
import { Daemon } from './daemon.ts';
import { DockerEngine, type EngineOptions } from './dockerd.ts';
import { LabNetwork, type Namespace } from './lab-network.ts';
import { type Finished, tryRun } from './run.ts';
import { skeinCommand } from './skein-command.ts';
import { Swarm } from './swarm.ts';
import { Undo } from './undo.ts';
import { until } from './until.ts';

const PORT = 2377;

/** Where to join a cluster, and the token for it. */
type Invitation = { readonly address: string; readonly token: string };

const joining = ({ address, token }: Invitation): readonly string[] => [
  `--join-addr=${address}`,
  `--join-token=${token}`,
];

/** The single files of another version, for the nodes that are to run one. */
type Binaries = Partial<Record<'manager' | 'worker' | 'companion', string>>;

export class Lab implements Disposable {
  readonly #undo = new Undo();
  readonly #directory: string;
  readonly network: LabNetwork;
  readonly swarm: Swarm;
  readonly #manager: Daemon;
  readonly #binaries: Binaries;

  constructor(binaries: Binaries = {}, managerFlags: readonly string[] = []) {
    this.#binaries = binaries;
    this.#directory = mkdtempSync(join(tmpdir(), 'skein-e2e-'));
    this.#undo.add('remove the files', () => rmSync(this.#directory, { recursive: true }));
    try {
      this.network = new LabNetwork(this.#undo);
    } catch (error) {
      this.#undo[Symbol.dispose]();
      throw error;
    }
    this.swarm = new Swarm(this.controlSocket);
    this.#manager = this.#daemon('manager', [...this.#managerFlags, ...managerFlags]);
  }

  get #managerFlags(): readonly string[] {
    return [
      `--state-dir=${this.folder('manager')}`,
      `--listen-remote-api=${this.address}`,
      `--listen-control-api=${this.controlSocket}`,
      '--executor=none',
      '--availability=drain',
      '--publish-addr=none',
      `--plugin-dir=${this.folder('plugins')}`,
    ];
  }

  #daemon(
    command: 'manager' | 'worker' | 'companion',
    args: readonly string[],
    prefix: readonly string[] = [],
  ): Daemon {
    return new Daemon({
      prefix,
      binary: this.#binaries[command],
      name: `skein ${command}`,
      args: [command, ...args, '--log-level=debug'],
      logFile: join(this.#directory, `${command}.log`),
      undo: this.#undo,
    });
  }

  [Symbol.dispose](): void {
    this.swarm[Symbol.dispose]();
    this.#undo[Symbol.dispose]();
  }

  get controlSocket(): string {
    return join(this.#directory, 'control.sock');
  }

  /** `host:port` of the manager. */
  get address(): string {
    return `${this.network.address}:${PORT}`;
  }

  /** An empty folder of this name, for whoever needs one. */
  folder(name: string): string {
    const path = join(this.#directory, name);
    mkdirSync(path, { recursive: true });
    return path;
  }

  /** Starts the manager, or starts it again; resolves when it leads. */
  async startManager(): Promise<void> {
    this.#manager.start();
    await until('the manager leads', 90_000, () => this.swarm.leads());
  }

  /** Ends the manager by this signal. */
  async endManager(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    await (signal === 'SIGKILL' ? this.#manager.kill() : this.#manager.stop());
  }

  /**
   * Another manager in a namespace of its own takes the place of the first, which is demoted and ends.
   * Resolves with the cluster as it is seen there, and where it is joined.
   */
  async replaceManager(name: string): Promise<{ swarm: Swarm; address: string }> {
    const { prefix, address } = this.network.namespace();
    const socket = join(this.#directory, `${name}.sock`);
    const { manager: token } = (await this.swarm.cluster()).rootCa.joinTokens;
    const words = [
      `--state-dir=${this.folder(name)}`,
      `--hostname=${name}`,
      `--listen-remote-api=${address}:${PORT}`,
      `--listen-control-api=${socket}`,
      '--executor=none',
      '--availability=drain',
      '--publish-addr=none',
      ...joining({ address: this.address, token }),
    ];
    this.#daemon('manager', words, prefix).start();
    const swarm = new Swarm(socket);
    this.#undo.add('close its client', () => swarm[Symbol.dispose]());
    await swarm.readyNode(name, 60_000);
    const [first] = (
      await this.swarm.control.ListNodes({ filters: { roles: [NodeRole.MANAGER] } })
    ).nodes.filter(({ description }) => description?.hostname !== name);
    const demote = ['node', 'demote', first?.id ?? '', `--socket=${socket}`];
    const { code, stderr } = await tryRun(...skeinCommand(), ...demote);
    if (code !== 0) throw new Error(`the first manager was not demoted: ${stderr}`);
    await until('the second manager is alone', 60_000, async () => {
      const { nodes } = await swarm.control.ListNodes({ filters: { roles: [NodeRole.MANAGER] } });
      return nodes.length === 1 && (await swarm.leads());
    });
    await this.endManager('SIGTERM');
    return { swarm, address: `${address}:${PORT}` };
  }

  /** The same manager in this process, for what no RPC can do. It must be stopped by `stop`. */
  async managerHere(): Promise<Node> {
    // It has most of Skein's modules, which few tests need in their own process.
    const { Node } = await import('../../src/main/runtime/node/node.ts');
    return await Node.start({
      stateDir: this.folder('manager'),
      hostname: '',
      join: undefined,
      availability: NodeSpecAvailability.ACTIVE,
      executor: undefined,
      taskThreads: 1,
      manager: {
        listen: { host: this.network.address, port: PORT },
        advertise: { host: this.network.address, port: PORT },
        controlSocket: this.controlSocket,
        tickMs: 1000,
      },
      env: realEnv,
      log: silentLog,
      onFatal: (error) => {
        throw error;
      },
    });
  }

  /** Runs `skein …` on this cluster. */
  skein(...args: readonly string[]): Promise<Finished> {
    const socket = `SKEIN_SOCKET=${this.controlSocket}`;
    return tryRun('env', socket, ...skeinCommand(), ...args);
  }

  /** Gives a worker with Docker a volume pool in a file. It is unmounted with the worker's engine. */
  async addPool(hostname: string, size = '1G'): Promise<void> {
    let last = '';
    // The node's link opens a moment after it is ready.
    await until(`node ${hostname} has a pool`, 60_000, async () => {
      const { code, stderr } = await this.skein('node', 'pool', 'create', hostname, '--size', size);
      last = stderr;
      return code === 0 || !stderr.includes('is not connected');
    });
    if (last.includes('cannot ')) throw new Error(last);
  }

  /** Starts a Skein worker of this name; `flags` say where its tasks run. */
  startWorker(hostname: string, ...flags: readonly string[]): Promise<Daemon> {
    // Published ports are another worker's, in a namespace of its own.
    return this.startWorkerIn([], hostname, '--publish-addr=none', ...flags);
  }

  /** The same behind a command prefix, such as that of a namespace. */
  async startWorkerIn(
    prefix: readonly string[],
    hostname: string,
    ...flags: readonly string[]
  ): Promise<Daemon> {
    const { worker } = (await this.swarm.cluster()).rootCa.joinTokens;
    return this.#join(prefix, hostname, { address: this.address, token: worker }, flags);
  }

  /** The same in any cluster, such as an engine's. */
  joinWorker(hostname: string, at: Invitation, ...flags: readonly string[]): void {
    this.#join([], hostname, at, ['--publish-addr=none', ...flags]);
  }

  #join(
    prefix: readonly string[],
    hostname: string,
    at: Invitation,
    flags: readonly string[],
  ): Daemon {
    const words = [`--state-dir=${this.folder(hostname)}`, `--hostname=${hostname}`];
    const daemon = this.#daemon('worker', [...words, ...joining(at), ...flags], prefix);
    daemon.start();
    return daemon;
  }

  /** Starts the manager as one more of another cluster; whether it is let in has to be asked there. */
  joinManager(hostname: string, at: Invitation): void {
    this.#daemon('manager', [
      ...this.#managerFlags,
      `--hostname=${hostname}`,
      ...joining(at),
    ]).start();
  }

  /** A Docker Engine in a network namespace of its own. */
  async startEngine(
    name: string,
    options: Pick<EngineOptions, 'flags' | 'version' | 'pulls'> = {},
  ): Promise<{ engine: DockerEngine; namespace: Namespace }> {
    const namespace = this.network.namespace();
    const engine = await DockerEngine.start({
      directory: this.folder(name),
      undo: this.#undo,
      prefix: namespace.prefix,
      ...options,
      flags: ['--bip=172.31.255.1/24', ...(options.flags ?? [])],
    });
    return { engine, namespace };
  }

  /** The companion of an engine of `startEngine`, as a process. */
  startCompanion({ socketPath }: DockerEngine, { prefix }: Namespace): void {
    const flags = [`--engine-addr=unix://${socketPath}`, `--state-dir=${this.folder('companion')}`];
    this.#daemon('companion', flags, prefix).start();
  }
}
