/**
 * A cluster as users run it: each host is a network namespace with a Docker Engine and a Skein node, and
 * is operated through the command line. The first host is the manager, and runs tasks too.
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { EngineVersion } from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import { socketsDirectory } from './container-sockets.ts';
import { cut } from './cuts.ts';
import { Daemon } from './daemon.ts';
import { DockerEngine } from './dockerd.ts';
import { loadImages } from './images.ts';
import { LabNetwork, type Namespace } from './lab-network.ts';
import { type Finished, run, tryRun } from './run.ts';
import { skeinCommand } from './skein-command.ts';
import { Swarm } from './swarm.ts';
import type { Undo } from './undo.ts';
import { until } from './until.ts';

const SKEIN = join(import.meta.dirname, '../../bin/skein.ts');

/** How long any one condition may take on a busy machine. */
export const WAIT_MS = 180_000;

export type Host = {
  readonly name: string;
  readonly namespace: Namespace;
  readonly engine: DockerEngine;
};

export type HostsOptions = {
  readonly undo: Undo;
  readonly names: readonly string[];
  readonly docker?: EngineVersion;
  /** `bin/skein.ts` of the version that the cluster starts with. Default: this checkout. */
  readonly entry?: string;
  /** The single file, which the nodes then run in place of `entry`. */
  readonly binary?: string;
  /** Whether the engines get the images of `images.ts`, as by default, or have only busybox. */
  readonly images?: boolean;
  /** Further flags of the manager. */
  readonly managerFlags?: readonly string[];
  /** Runs before each engine starts, for example to mount a disk there. The engine unmounts it. */
  readonly beforeEngine?: (dataRoot: string) => void;
  /** Runs when the engines are ready and no node is, for example to restore the manager's state. */
  readonly prepare?: (hosts: Hosts) => Promise<void>;
};

export class Hosts {
  /** For temporary files of the test. */
  readonly directory = mkdtempSync(join(tmpdir(), 'skein-hosts-'));
  /** The manager's API, for polling: each command line call costs a process. */
  readonly swarm = new Swarm(this.#socket);
  readonly #options: HostsOptions;
  readonly #undo: Undo;
  readonly #network: LabNetwork;
  readonly #sockets: string;
  readonly #nodes = new Map<Host, Daemon>();
  #all: readonly Host[] = [];
  #joinToken = '';
  /** The version of the command line, and of every node that starts from now on. */
  entry: string;

  private constructor(options: HostsOptions) {
    const { undo, entry = SKEIN } = options;
    this.#options = options;
    this.#undo = undo;
    this.entry = entry;
    undo.add('remove the files', () => rmSync(this.directory, { recursive: true }));
    undo.add('close the client', () => this.swarm[Symbol.dispose]());
    this.#sockets = socketsDirectory(undo, 'private');
    this.#network = new LabNetwork(undo);
  }

  /** Resolves when every node is ready and every engine has the images of `images.ts`. */
  static async start(options: HostsOptions): Promise<Hosts> {
    const hosts = new Hosts(options);
    const [name, ...others] = options.names;
    if (name === undefined) throw new Error('there are no hosts');
    const first = await hosts.#addHost(name);
    if (options.images !== false) await loadImages(first.engine);
    hosts.#all = [
      first,
      ...(await Promise.all(others.map((other) => hosts.#addHost(other, first.engine)))),
    ];
    await options.prepare?.(hosts);
    await hosts.startNode(hosts.manager);
    hosts.#joinToken = (await hosts.swarm.cluster()).rootCa.joinTokens.worker;
    await Promise.all(hosts.workers.map((host) => hosts.startNode(host)));
    return hosts;
  }

  get all(): readonly Host[] {
    return this.#all;
  }

  get manager(): Host {
    const [first] = this.#all;
    if (first === undefined) throw new Error('there are no hosts');
    return first;
  }

  /** Where the hosts reach this process. */
  get clientAddress(): string {
    return this.#network.address;
  }

  get workers(): readonly Host[] {
    return this.#all.slice(1);
  }

  stateDir({ name }: Host): string {
    return join(this.directory, name, 'state');
  }

  /** The host's Skein process, once it has been started. */
  node(host: Host): Daemon | undefined {
    return this.#nodes.get(host);
  }

  get #socket(): string {
    return join(this.directory, 'control.sock');
  }

  async #addHost(name: string, imagesOf?: DockerEngine): Promise<Host> {
    const { docker } = this.#options;
    const namespace = this.#network.namespace();
    // Without a default route, image pulls and DNS queries cannot leave the test's network.
    run('ip', '-n', namespace.name, 'route', 'del', 'default');
    const directory = join(this.directory, name);
    mkdirSync(directory);
    this.#options.beforeEngine?.(join(directory, 'data'));
    const engine = await DockerEngine.start({
      directory,
      undo: this.#undo,
      prefix: namespace.prefix,
      flags: ['--bip=172.31.255.1/24'],
      imagesOf,
      ...(docker && { version: docker }),
    });
    return { name, namespace, engine };
  }

  /** Starts the host's Skein process, and resolves when the manager lists the node as ready. */
  async startNode(host: Host): Promise<void> {
    const { name, namespace, engine } = host;
    const { binary, managerFlags = [] } = this.#options;
    const address = `${this.manager.namespace.address}:2377`;
    const role =
      host === this.manager
        ? ['manager', `--listen-remote-api=${address}`, `--listen-control-api=${this.#socket}`]
        : ['worker', `--join-addr=${address}`, `--join-token=${this.#joinToken}`];
    const daemon = new Daemon({
      name: `skein on ${name}`,
      args: [
        ...role,
        ...(host === this.manager ? managerFlags : []),
        `--hostname=${name}`,
        `--state-dir=${this.stateDir(host)}`,
        `--engine-addr=unix://${engine.socketPath}`,
      ],
      env: { SKEIN_CONTAINER_SOCKETS: this.#sockets },
      prefix: namespace.prefix,
      logFile: join(this.directory, name, 'skein.log'),
      entry: this.entry,
      ...(binary && { binary }),
      undo: this.#undo,
    });
    this.#nodes.set(host, daemon);
    daemon.start();
    if (host === this.manager) await until('the manager leads', WAIT_MS, () => this.swarm.leads());
    await this.swarm.readyNode(name, WAIT_MS);
  }

  /** Stops the host's Skein process with SIGTERM, as systemd does. */
  async stopNode(host: Host): Promise<void> {
    const ended = await this.#nodes.get(host)?.stop();
    if (ended?.code === 0) return;
    throw new Error(`skein on ${host.name} did not exit cleanly: ${JSON.stringify(ended)}`);
  }

  /** Makes this checkout the version of the command line, and of nodes when they next start. */
  useCurrentVersion(): void {
    this.entry = SKEIN;
  }

  /** Drops all packets between a host and both its peers and clients. Returns the function that ends it. */
  isolate({ namespace }: Host): () => void {
    const peers = this.#all.map((host) => host.namespace).filter((peer) => peer !== namespace);
    return cut([
      { from: this.#network, to: namespace },
      ...peers.flatMap((peer) => [
        { from: peer, to: namespace },
        { from: namespace, to: peer },
      ]),
    ]);
  }

  /** The arguments of `env` that run the next word on the manager, with its sockets. */
  get clientPrefix(): readonly string[] {
    const { engine, namespace } = this.manager;
    const env = [`SKEIN_SOCKET=${this.#socket}`, `DOCKER_HOST=unix://${engine.socketPath}`];
    return [...env, ...namespace.prefix];
  }

  /** The words that run `skein` on the manager. */
  get commandLine(): readonly [string, ...string[]] {
    return ['env', ...this.clientPrefix, ...skeinCommand(this.entry)];
  }

  /** Runs `skein ...` on the manager, whatever its exit code. */
  try(...args: readonly string[]): Promise<Finished> {
    return tryRun(...this.commandLine, ...args);
  }

  /** What `skein ...` prints. @throws Error if it fails. */
  async skein(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.try(...args);
    if (code === 0) return stdout;
    throw new Error(`skein ${args.join(' ')}: exit code ${code}\n${stdout}${stderr}`);
  }

  /** The rows of a list command, in its JSON format. */
  async list<Row>(...args: readonly string[]): Promise<Row[]> {
    const lines = (await this.skein(...args, '--format=json')).split('\n').filter(Boolean);
    return lines.map((line): Row => JSON.parse(line));
  }

  /** Host, name and start time of each running container, sorted. A restart changes its line. */
  async containers(hosts: readonly Host[] = this.#all): Promise<string[]> {
    const lists = await Promise.all(
      hosts.map(async ({ name, engine }) => {
        const ids = (await engine.docker('ps', '--quiet')).split('\n').filter(Boolean);
        if (ids.length === 0) return [];
        const format = `--format=${name} {{.Name}} {{.State.StartedAt}}`;
        return (await engine.docker('inspect', format, ...ids)).split('\n');
      }),
    );
    return lists.flat().toSorted();
  }

  /** Each host's containers and the end of its logs, for the message of a failure. */
  async describe(): Promise<string> {
    const parts = this.#all.map(async (host) => {
      const format = '--format={{.Names}}: {{.Status}}';
      const { stdout, stderr } = await host.engine.try('ps', '--all', format);
      return [
        `-- containers on ${host.name}:\n${stdout}${stderr}`,
        this.#nodes.get(host)?.tail(),
        `-- dockerd on ${host.name}:`,
        ...host.engine.log().trimEnd().split('\n').slice(-5),
      ].join('\n');
    });
    return (await Promise.all(parts)).join('\n');
  }
}
