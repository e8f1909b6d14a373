/**
 * A cluster on this machine as its file wishes it: one manager and its workers, each a process of its
 * own, which outlive the command that started them until they are told to stop.
 */
import { rm } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { DesiredCluster, DesiredWorker } from '../../../shared/stack/cluster-file.ts';
import { CommandError } from '../command-error.ts';
import type { Control } from '../../../shared/client/cluster.ts';
import { withCluster } from '../connection.ts';
import { theCluster } from '../../../shared/client/lookup.ts';
import { autoExecutor, noDockerText } from '../../runtime/node/executor/choice.ts';
import { readExecutorHistory } from '../../runtime/node/executor/record.ts';
import { detectEngine } from '../docker/engine.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import type { Workers } from './node-failures.ts';
import { freeAddressPool } from './address-pool.ts';
import { type ClusterFiles, refuseOtherFile } from './cluster-files.ts';
import {
  freePort,
  isListening,
  lastWords,
  type Launch,
  launch,
  poll,
  stopAll,
} from './processes.ts';
import {
  type ClusterRecord,
  isAlive,
  isLocked,
  type ProcessRecord,
  linkNewState,
  readRecord,
  socketFor,
  withLock,
  writeRecord,
} from './state.ts';

/** Nothing restarts these nodes, so their ports should refuse connections as soon as they stop. */
const NODE_ENVIRONMENT = { SKEIN_HOLD_ON_RESTART: '0' };

const START_TIMEOUT_MS = 60_000;
const CALL_TIMEOUT_MS = 2000;
const POLL_PERIOD_MS = 200;
const MANAGER = 'manager';

export type LocalClusterOptions = {
  readonly files: ClusterFiles;
  /** `bin/skein`. */
  readonly entry: string;
  readonly desired: DesiredCluster;
  /** Where a Docker Engine would be. */
  readonly engineAddress: string | undefined;
  /** Overrides what the file says of every node that runs tasks. */
  readonly executor: string | undefined;
  readonly emit: (line: string) => void;
  readonly signal: AbortSignal;
};

/** `stopped` by another command. */
type ManagerState = 'running' | 'exited' | 'stopped';

const namesOf = (nodes: readonly ProcessRecord[]): string[] => nodes.map(({ name }) => name);

export class LocalCluster {
  readonly #options: LocalClusterOptions;
  #record: ClusterRecord;
  /** Each node's --executor, once the cluster has started. */
  #started: ReadonlyMap<string, { readonly flag: string }> | undefined;
  /** The manager was running before. */
  readonly wasRunning: boolean;

  private constructor(options: LocalClusterOptions, record: ClusterRecord) {
    this.#options = options;
    this.#record = record;
    this.wasRunning = record.manager !== undefined;
  }

  /** What is there already; nothing is started yet. */
  static async open(options: LocalClusterOptions): Promise<LocalCluster> {
    const { desired, files } = options;
    const { path: file, kind, stateDir } = files;
    const found = await readRecord(stateDir);
    refuseOtherFile(files, found);
    if (found === undefined) {
      const address = await addressOf(desired);
      const socket = socketFor(stateDir);
      return new LocalCluster(options, {
        name: desired.name,
        file,
        kind,
        socket,
        address,
        workers: [],
      });
    }
    const { manager, workers, ...rest } = found;
    return new LocalCluster(options, {
      ...rest,
      file,
      kind,
      workers: workers.filter(isAlive),
      ...(manager !== undefined && isAlive(manager) ? { manager } : {}),
    });
  }

  get #stateDir(): string {
    return this.#options.files.stateDir;
  }

  get socket(): string {
    return this.#record.socket;
  }

  get workers(): readonly ProcessRecord[] {
    return this.#record.workers;
  }

  /** The processes that should be there and are not any more. */
  get #dead(): readonly ProcessRecord[] {
    const { manager, workers } = this.#record;
    return [...(manager === undefined ? [] : [manager]), ...workers].filter((one) => !isAlive(one));
  }

  /** Which nodes run, including those that another command has started. Undefined while one is changing that. */
  async survey(): Promise<(Workers & { readonly manager: ManagerState }) | undefined> {
    const record = await readRecord(this.#stateDir);
    const { manager, workers = [] } = record ?? {};
    const state = manager === undefined ? 'stopped' : isAlive(manager) ? 'running' : 'exited';
    const { running = [], exited = [] } = Object.groupBy(workers, (each) =>
      isAlive(each) ? 'running' : 'exited',
    );
    if (await isLocked(this.#stateDir)) return undefined;
    if (!deepEqual(record, await readRecord(this.#stateDir))) return undefined;
    return { manager: state, running: namesOf(running), exited: namesOf(exited) };
  }

  logFileOf(name: string): string {
    return join(this.#stateDir, `${name}.log`);
  }

  /** Starts what is missing, ends workers that the file no longer has, and waits until all are ready. */
  async start(): Promise<void> {
    await linkNewState(this.#stateDir);
    await withLock(this.#stateDir, () => this.#start());
  }

  async #start(): Promise<void> {
    const { emit, entry } = this.#options;
    const stateDir = this.#stateDir;
    const executors = await this.#executors();
    if (this.#record.manager === undefined) {
      emit(`starting a manager at ${this.#record.address}; state in ${stateDir}`);
      const manager = launch(entry, this.#managerLaunch(executors.get(MANAGER)?.flag ?? 'none'));
      await this.#keep({ ...this.#record, manager });
    }
    const token = await this.#managerAnswers();
    await this.#endSurplus();
    for (const worker of this.#options.desired.workers) {
      if (this.#record.workers.some(({ name }) => name === worker.name)) continue;
      const { flag = 'auto', expected = flag } = executors.get(worker.name) ?? {};
      emit(`starting ${worker.name} (${expected})`);
      const launched = launch(entry, this.#workerLaunch(worker, flag, token));
      await this.#keep({ ...this.#record, workers: [...this.#record.workers, launched] });
    }
    await this.#nodesReady();
    this.#started = executors;
  }

  /** Ends every process, also those that another command has started; what they keep on disk stays. */
  async stop(hurry: AbortSignal): Promise<void> {
    const isFree = async () => hurry.aborted || !(await isLocked(this.#stateDir)) || undefined;
    await poll(isFree, { timeoutMs: Number.POSITIVE_INFINITY });
    const stored = await readRecord(this.#stateDir);
    // "skein down --purge" has stopped the cluster.
    if (stored === undefined && this.#started !== undefined) return;
    await withLock(this.#stateDir, async () => {
      if (this.#started !== undefined) {
        this.#record = (await readRecord(this.#stateDir)) ?? this.#record;
        await Promise.all(this.#dead.map(({ name }) => this.#revive(name, hurry)));
      }
      await stopAll(this.#record, hurry);
      const { manager: _, ...rest } = this.#record;
      await this.#keep({ ...rest, workers: [] });
    });
  }

  /** Tasks outlive a node that is killed, and only that node can end them. */
  async #revive(name: string, hurry: AbortSignal): Promise<void> {
    const { desired, entry, emit } = this.#options;
    const flag = this.#started?.get(name)?.flag;
    const worker = desired.workers.find((each) => each.name === name) ?? { name };
    const isManager = name === MANAGER;
    const options = isManager
      ? this.#managerLaunch(flag ?? 'none')
      : this.#workerLaunch(worker, flag ?? 'auto');
    emit(`starting ${name} once more, so that it stops its tasks`);
    const node = launch(entry, { ...options, appends: true });
    const workers = this.#record.workers.map((each) => (each.name === name ? node : each));
    this.#record = { ...this.#record, workers, ...(isManager && { manager: node }) };
    // A node that listens there finishes its start before it acts on a signal.
    const socket = isManager ? this.socket : socketFor(join(this.#stateDir, name));
    const hasStarted = async (): Promise<boolean | undefined> =>
      hurry.aborted || !isAlive(node) ? false : (await isListening(socket)) || undefined;
    if (!(await poll(hasStarted, { timeoutMs: START_TIMEOUT_MS })))
      emit(`Warning: ${name} has not started, so its tasks may still run; see ${options.logFile}`);
  }

  async #keep(record: ClusterRecord): Promise<void> {
    this.#record = record;
    await writeRecord(this.#stateDir, record);
  }

  /** The nodes that run tasks; the manager is the last one, so that its part changes nothing for workers. */
  get #runners(): readonly { readonly name: string; readonly executor: string | undefined }[] {
    const { manager, workers } = this.#options.desired;
    const own = manager.executor === 'none' ? [] : [{ name: MANAGER, executor: manager.executor }];
    return [...workers, ...own];
  }

  /** Each node's --executor, and what it is expected to mean, which is printed once with the reason. */
  async #executors(): Promise<ReadonlyMap<string, { flag: string; expected: string }>> {
    const { executor, engineAddress, emit } = this.#options;
    const runners = this.#runners;
    const wanted = runners.map((node) => executor ?? node.executor);
    const meant = new Map<string, { flag: string; expected: string }>();
    if (wanted.some((each = 'auto') => each === 'auto')) {
      const engine = await detectEngine(engineAddress);
      const lines = new Set<string>();
      for (const [at, { name }] of runners.entries()) {
        if ((wanted[at] ?? 'auto') !== 'auto') continue;
        const history = await readExecutorHistory(join(this.#stateDir, name));
        const { why, lacksDocker, ...found } = autoExecutor(history, engine);
        // Only an `auto` that the user has written may run commands on this machine (EXC20).
        if (lacksDocker && wanted[at] === undefined) throw new CommandError(noDockerText(why));
        const kind = lacksDocker ? 'process' : found.kind;
        meant.set(name, { flag: lacksDocker ? kind : 'auto', expected: kind });
        lines.add(`tasks run as ${kind === 'docker' ? 'containers' : 'processes'}: ${why}`);
        if (kind === 'docker' && !engine.isThere) {
          lines.add('waiting for the Docker Engine: start it, or use --executor process');
        }
      }
      for (const line of lines) emit(line);
    } else if (wanted.length > 0) {
      const by = executor === undefined ? 'set in the file' : 'set by --executor';
      emit(`task executor: ${[...new Set(wanted)].join(', ')} (${by})`);
    }
    return new Map(
      runners.map(({ name }, at) => {
        const kind = wanted[at] ?? 'auto';
        const flag = kind === 'simulated' ? `simulated:${at + 1}` : kind;
        return [name, meant.get(name) ?? { flag, expected: kind.replace(/:.*/, '') }];
      }),
    );
  }

  #managerLaunch(executor: string): Launch {
    const { desired, engineAddress } = this.#options;
    const { availability, advertise } = desired.manager;
    const words = wordsOf('manager', {
      'state-dir': join(this.#stateDir, 'manager'),
      hostname: 'manager',
      'listen-control-api': this.#record.socket,
      'listen-remote-api': desired.manager.listen ?? this.#record.address,
      'advertise-remote-api': advertise,
      availability,
      executor,
      'default-addr-pool': freeAddressPool(this.#stateDir),
      'engine-addr': engineAddress,
      // Workers come and go, and each port of this machine can be had once.
      'publish-addr': publishAddresses(this.#host),
      'listen-mesh': `${this.#host}:0`,
    });
    return {
      name: MANAGER,
      words,
      environment: NODE_ENVIRONMENT,
      logFile: this.logFileOf(MANAGER),
    };
  }

  /** @param token not needed by a node that has joined before */
  #workerLaunch(
    worker: Pick<DesiredWorker, 'name'> & Partial<DesiredWorker>,
    executor: string,
    token?: string,
  ): Launch {
    const { engineAddress } = this.#options;
    const { name, cpus, memory, generic, engineLabels = {} } = worker;
    const labels = Object.entries(engineLabels).flatMap(([key, value]) => [
      '--label',
      `${key}=${value}`,
    ]);
    const flags = wordsOf('worker', {
      cpus,
      memory,
      'generic-node-resources': generic,
      'state-dir': join(this.#stateDir, name),
      hostname: name,
      'join-addr': this.#record.address,
      // For the day that it is promoted.
      'listen-remote-api': '127.0.0.1:0',
      'listen-control-api': socketFor(join(this.#stateDir, name)),
      executor,
      'engine-addr': engineAddress,
      'publish-addr': 'none',
      // Their variables in the environment are for the manager.
      'listen-http': 'none',
      'listen-https': 'none',
      'listen-mesh': `${this.#host}:0`,
    });
    // Not among the words, which every user of the machine can read.
    const environment = {
      ...NODE_ENVIRONMENT,
      ...(token !== undefined && { SKEIN_JOIN_TOKEN: token }),
    };
    const words = [...flags, ...labels];
    return { name, words, environment, logFile: this.logFileOf(name) };
  }

  /** Where the manager listens: others reach this cluster only if the file opens it. */
  get #host(): string {
    const address = this.#options.desired.manager.listen ?? this.#record.address;
    return address.slice(0, Math.max(0, address.lastIndexOf(':')));
  }

  /** The worker token, once the manager serves. */
  async #managerAnswers(): Promise<string> {
    const { signal } = this.#options;
    const token = await poll(() => this.#tryToken(), {
      timeoutMs: START_TIMEOUT_MS,
      periodMs: POLL_PERIOD_MS,
      signal,
    });
    return token ?? this.#failed('the manager is not responding', 'manager');
  }

  async #tryToken(): Promise<string | undefined> {
    await this.#refuseDead();
    try {
      return await withCluster(this.socket, async ({ control }) => {
        const { rootCa } = await theCluster(retrying(control));
        return rootCa.joinTokens.worker;
      });
    } catch (error) {
      // Not yet: the process is alive, or the check above would have said so.
      if (error instanceof Error) return undefined;
      throw error;
    }
  }

  async #nodesReady(): Promise<void> {
    const { signal } = this.#options;
    const names = new Set(this.#runners.map(({ name }) => name));
    const isReady = async (): Promise<true | undefined> => {
      await this.#refuseDead();
      const nodes = await withCluster(this.socket, async ({ control }) => readyNodes(control));
      for (const node of nodes) names.delete(node.description?.hostname ?? '');
      return names.size === 0 ? true : undefined;
    };
    const ready = await poll(isReady, {
      timeoutMs: START_TIMEOUT_MS,
      periodMs: POLL_PERIOD_MS,
      signal,
    });
    const [missing] = names;
    if (ready === undefined) await this.#failed(`${missing} did not become ready`, missing ?? '');
  }

  async #refuseDead(): Promise<void> {
    const [dead] = this.#dead;
    if (dead !== undefined) await this.#failed(`${dead.name} exited`, dead.name);
  }

  async #failed(what: string, name: string): Promise<never> {
    const logFile = this.logFileOf(name);
    const lines = (await lastWords(logFile)).split('\n');
    throw new CommandError([`${what}; last lines of ${logFile}:`, ...lines]);
  }

  /** Their nodes leave the cluster, and with them the identities in their folders. */
  async #forgetNodes(names: ReadonlySet<string>): Promise<void> {
    await withCluster(this.socket, async ({ control }) => {
      const { nodes } = await control.ListNodes({});
      for (const { id, description } of nodes) {
        if (names.has(description?.hostname ?? '')) {
          await control.RemoveNode({ nodeId: id, force: true });
        }
      }
    });
    for (const name of names) {
      await rm(join(this.#stateDir, name), { recursive: true, force: true });
    }
  }

  async #endSurplus(): Promise<void> {
    const wanted = new Set(this.#options.desired.workers.map(({ name }) => name));
    const surplus = this.#record.workers.filter(({ name }) => !wanted.has(name));
    if (surplus.length === 0) return;
    this.#options.emit(
      `stopping ${surplus.map(({ name }) => name).join(', ')}: no longer in the file`,
    );
    await stopAll({ workers: surplus }, this.#options.signal);
    await this.#forgetNodes(new Set(surplus.map(({ name }) => name)));
    const workers = this.#record.workers.filter(({ name }) => wanted.has(name));
    await this.#keep({ ...this.#record, workers });
  }
}

/** Published ports always answer on localhost, by either of its addresses. */
function publishAddresses(host: string): string {
  const plain = host.replace(/^\[(.*)\]$/, '$1');
  if (['', '0.0.0.0', '::'].includes(plain)) return 'all';
  return [...new Set(['127.0.0.1', '::1', ...(isIP(plain) === 0 ? [] : [plain])])].join(',');
}

/** A command and its flags, without those that have no value. */
function wordsOf(command: string, flags: Readonly<Record<string, string | undefined>>): string[] {
  return [
    command,
    ...Object.entries(flags).flatMap(([flag, value]) =>
      value === undefined ? [] : [`--${flag}`, value],
    ),
  ];
}

const retrying = (control: Control): Control => ({
  ...control,
  ListClusters: (request, options) =>
    control.ListClusters(request, { timeoutMs: CALL_TIMEOUT_MS, ...options }),
});

async function readyNodes(control: Control): Promise<readonly Node[]> {
  const { nodes } = await control.ListNodes({});
  return nodes.filter(({ status }) => status.state === NodeStatusState.READY);
}

/** Where the manager is reached: as the file says, or a free port of the loopback address. */
async function addressOf({ manager }: DesiredCluster): Promise<string> {
  return manager.advertise ?? manager.listen ?? `127.0.0.1:${await freePort()}`;
}
