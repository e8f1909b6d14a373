/** The daemon's side of the traffic process: adopts or starts one, replaces it, and retires those of other builds. */
import { rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs } from '../../../shared/kit/backoff.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { ifAnswered, threadStopped } from '../../../shared/lanes/calls.ts';
import type { MeshStop, MeshThreadData } from '../../../shared/lanes/mesh.ts';
import type { Log } from '../../log.ts';
import { remoteThreads } from '../../base/threads/thread-pool.ts';
import { buildIdentity, inheritedSettings, lastOutput, launch, ownUnit } from './launch.ts';
import { Link } from './link.ts';
import { signalTrafficProcess, socketName, trafficDirectory } from './locate.ts';
import { type Change, TrafficState } from './state.ts';
import { TrafficThreads } from './threads.ts';
import type { Report, Traffic } from './traffic.ts';

const OLD_PROCESSES_MAX = 2;
const RESTART = { firstMs: 20, maxMs: 5000 } as const;
/** This many failures within the window are a problem. */
const FAILURES = { count: 3, windowMs: 600_000 } as const;
const POLL_MS = 20;
/** How long a process may take to start, and how long a successor waits for the daemon to find its containers. */
const WAIT_MS = 60_000;
/** The node's description, which carries the problem, waits for these reports. */
const WITHOUT_MESH = [
  { t: 'listening', port: 0 },
  { t: 'virtualIps', canServe: false },
] as const;

export type SupervisorOptions = {
  readonly stateDir: string;
  readonly data: MeshThreadData;
  /** Whatever else a running process cannot change. */
  readonly settings: unknown;
  /** Whether the task has ended or was removed, by the task database. */
  readonly hasEnded: (taskId: string) => boolean;
  /** Called when `problem` or the mesh port may have changed. */
  readonly onChange: () => void;
  readonly log: Log;
  /** For tests. */
  readonly launch?: typeof launch;
};

/** For a node that uses no traffic process, but may have done so before. */
export async function endTrafficProcesses(stateDir: string, log: Log): Promise<void> {
  const links = await Link.openAll(trafficDirectory(stateDir), log);
  await Promise.all(links.map((link) => link.end()));
}

export class TrafficSupervisor implements Traffic {
  readonly state = new TrafficState();
  readonly #options: SupervisorOptions;
  readonly #directory: string;
  readonly #data: MeshThreadData;
  readonly #fingerprint: string;
  readonly #listeners: ((report: Report) => void)[] = [];
  readonly #reportedKinds = new Set<string>();
  readonly #threadStats = () => this.#current?.threads ?? [];
  /** The process that gets all changes. */
  #current: Link | undefined;
  /** The processes that this daemon found at its start and cannot use, oldest first. */
  #old: readonly Link[] = [];
  /** Runs the threads in the daemon if no process can be started (TRF7). */
  #fallback: TrafficThreads | undefined;
  #failures: readonly { readonly atMs: number; readonly reason: string }[] = [];
  #supervising: Promise<void> | undefined;
  #meshPort: number | undefined;
  #startedMs = Infinity;
  #isStopping = false;

  private constructor(options: SupervisorOptions) {
    const { stateDir, data, settings } = options;
    this.#options = options;
    this.#directory = trafficDirectory(stateDir);
    // The daemon's path may be relative, or lead through one of its descriptors.
    const transferSocket = data.transferSocket && join('..', basename(data.transferSocket));
    this.#data = { ...data, transferSocket };
    this.#fingerprint = JSON.stringify([
      buildIdentity(),
      this.#data,
      settings,
      inheritedSettings(),
    ]);
  }

  /** Connects to the processes that run. `state` then has what the one of this build serves (TRF4). */
  static async open(options: SupervisorOptions): Promise<TrafficSupervisor> {
    const supervisor = new TrafficSupervisor(options);
    await supervisor.#adopt();
    return supervisor;
  }

  /** Empty if there is none. The text changes rarely, because each change starts a new session. */
  get problem(): string {
    const reason = this.#failures.at(-1)?.reason;
    if (this.#fallback !== undefined)
      return `cannot start the traffic process, so ports and routes stop with the daemon: ${reason}`;
    // It is not replaced: a flood could then reset everybody's connections again and again.
    if (this.#current?.lacksDescriptors === true)
      return `the traffic process has too many open files, so new connections to ports and routes fail; if this lasts, run "kill ${this.#current.pid}" on the host, and the node starts another`;
    const keepsFailing = this.#recentFailures().length >= FAILURES.count;
    const isLate = performance.now() - this.#startedMs > 2 * WAIT_MS;
    if (this.#oldIn('serving').length > 0 && (keepsFailing || isLate))
      return 'the new traffic process has not taken over, and the old one serves outdated ports and routes';
    return keepsFailing ? `the traffic process keeps failing: ${reason}` : '';
  }

  listen(listener: (report: Report) => void): void {
    this.#listeners.push(listener);
  }

  /** Waits only for the first attempt. */
  async start(): Promise<void> {
    this.#startedMs = performance.now();
    remoteThreads.add(this.#threadStats);
    for (const link of this.#old) this.#attach(link);
    if (this.#current !== undefined) this.#attach(this.#current);
    // The node must be able to describe itself before the handover.
    const port = this.#oldIn('serving').at(-1)?.hello?.meshPort;
    if (port !== undefined) this.#report({ t: 'fromMesh', message: { t: 'listening', port } });
    this.#supervising = this.#supervise();
    await this.#until(() => this.#current !== undefined || this.#failures.length > 0);
  }

  async stop(reason: MeshStop | undefined): Promise<void> {
    this.#isStopping = true;
    remoteThreads.delete(this.#threadStats);
    // The exit of a container's first process would kill it without time for its requests.
    const stays = (reason === undefined || reason === 'restart') && process.pid !== 1;
    const links = [...this.#old, this.#current];
    await Promise.all(links.map(async (link) => (stays ? link?.disconnect() : link?.end(reason))));
    await this.#supervising;
    await this.#fallback?.stop(reason);
  }

  send(change: Change): void {
    this.state.record(change);
    this.#fallback?.send(change);
    this.#current?.send({ t: 'change', change });
    // Until the handover, the targets lack the containers that have not been found.
    const others = change.t === 'targets' ? this.#oldIn('retired') : [];
    for (const link of change.t === 'gone' ? this.#old : others) link.send({ t: 'change', change });
  }

  /** Waits for a process that is being replaced. A stopping task also waits for the old processes (TRF11). */
  readonly call: Traffic['call'] = async (method, request, options) => {
    const old = method === 'drain' || method === 'finish' ? this.#old : [];
    const answers = old.map((link) => ifAnswered(link.calls.call(method, request, options)));
    const callee = () => this.#fallback ?? this.#current?.calls;
    try {
      if (callee() === undefined)
        await this.#until(() => callee() !== undefined, options?.timeoutMs ?? RESTART.maxMs);
      return await (callee()?.call(method, request, options) ??
        Promise.reject(threadStopped('traffic')));
    } finally {
      await Promise.all(answers);
    }
  };

  handedOver(): Promise<void> {
    return this.#until(() => this.#oldIn('serving').length === 0);
  }

  async #adopt(): Promise<void> {
    const { hasEnded, log } = this.#options;
    const links = await Link.openAll(this.#directory, log);
    await Promise.all(links.filter(({ phase }) => phase === 'starting').map((link) => link.end()));
    const { host, port } = this.#data.listen;
    // A successor could neither inherit such a socket nor listen beside it (TRF12).
    const blocking = links.filter(
      ({ phase, hello }) =>
        phase === 'serving' && hello?.meshPort === port && hello.meshHost !== host,
    );
    await Promise.all(blocking.map((link) => link.end('restart')));
    const newest = links.findLast(({ phase }) => phase === 'serving');
    const hasPort = port === 0 || newest?.hello?.meshPort === port;
    if (hasPort && newest?.hello?.fingerprint === this.#fingerprint) this.#current = newest;
    this.#old = links.filter((link) => link !== this.#current);
    for (const change of this.#current?.hello?.snapshot ?? []) this.state.record(change);
    for (const change of this.#old.flatMap(({ hello }) => hello?.snapshot ?? []))
      if (change.t === 'unwanted') this.send(change);
    for (const link of links) link.hello &&= { ...link.hello, snapshot: [] };
    const known = links.flatMap(({ hello }) => hello?.needs.taskIds ?? []);
    this.send({ t: 'gone', taskIds: [...known, ...this.state.named.keys()].filter(hasEnded) });
  }

  async #supervise(): Promise<void> {
    let failedStarts = 0;
    while (!this.#isStopping) {
      try {
        const link = this.#current ?? (await this.#launch());
        failedStarts = 0;
        await this.#serve(link);
        await this.#failed(link.hasHung ? 'it stopped responding' : 'it exited');
      } catch (error) {
        failedStarts += 1;
        await this.#failed(whyOf(error));
      }
      if (failedStarts >= FAILURES.count && this.#oldIn('serving').length === 0)
        return this.#fallBack();
      await this.#until(() => false, backoffMs(RESTART, this.#recentFailures().length - 1));
    }
  }

  async #launch(): Promise<Link> {
    const unit = ownUnit();
    const link = await this.#spawn(unit).catch(async (error: unknown) => {
      if (unit === undefined || this.#isStopping) throw error;
      const text = "cannot start the traffic process in its own unit; using the daemon's";
      this.#options.log.warn({ error, output: await lastOutput(this.#options.stateDir) }, text);
      return this.#spawn(undefined);
    });
    const isSuccessor = this.#oldIn('serving').length > 0;
    const data = { ...this.#data, handover: { directory: this.#directory, isSuccessor } };
    const snapshot = this.state.snapshot();
    link.send({ t: 'start', fingerprint: this.#fingerprint, data, snapshot });
    this.#current = link;
    this.#attach(link);
    this.#options.log.info({ pid: link.pid, isSuccessor }, 'started the traffic process');
    return link;
  }

  async #spawn(unit: string | undefined): Promise<Link> {
    const { stateDir, launch: start = launch, log } = this.#options;
    const child = await start(stateDir, unit);
    using onFailure = new DisposableStack();
    onFailure.defer(() => void child.kill('SIGKILL'));
    for (let waitedMs = 0; waitedMs < WAIT_MS; waitedMs += POLL_MS) {
      await sleep(POLL_MS);
      const link = await Link.open(this.#directory, child.pid ?? 0, log);
      const ending = child.exitCode ?? child.signalCode;
      if (ending !== null) throw new Error(`it exited at its start (${ending})`);
      if (this.#isStopping) break;
      if (link === undefined) continue;
      onFailure.move();
      return link;
    }
    throw new Error('it did not start in time');
  }

  /** Resolves when the connection has closed. */
  async #serve(link: Link): Promise<void> {
    if (link.phase === 'starting') {
      const hasEnded = (): boolean => link.phase === 'ended';
      await this.#until(() => hasEnded() || this.#hasTasks());
      await this.#until(() => hasEnded() || this.#hasTables(), Infinity);
      await link.takeOver();
    }
    if (link.phase === 'serving') this.#retireOld();
    await link.closed;
    this.#current = undefined;
    if (this.#isStopping) return;
    // It still runs if only the connection has failed.
    signalTrafficProcess(link.pid, 'SIGKILL');
    await rm(join(this.#directory, socketName(link.pid)), { force: true });
  }

  #needs() {
    return this.#oldIn('serving').flatMap(({ hello }) => hello?.needs ?? []);
  }

  /** Whether the daemon has found the containers and bridges that the old process serves (TRF10). */
  #hasTasks(): boolean {
    const { open, bridges } = this.state;
    return this.#needs().every(
      ({ taskIds, networkIds }) =>
        taskIds.every((id) => open.has(id) || this.#options.hasEnded(id)) &&
        this.state.networkIds().intersection(new Set(networkIds)).isSubsetOf(bridges),
    );
  }

  #hasTables(): boolean {
    // Docker's managers send none.
    if (this.state.latest('portSource')?.source === 'both') return true;
    return this.#needs().every(({ tables }) => tables.every((kind) => this.state.has(kind)));
  }

  #retireOld(): void {
    const { log, onChange } = this.#options;
    const hadProblem = this.problem !== '';
    const targets = this.state.latest('targets');
    for (const link of this.#oldIn('serving')) {
      log.info({ pid: link.pid }, 'the old traffic process is finishing its connections');
      link.retire();
      if (targets !== undefined) link.send({ t: 'change', change: targets });
    }
    for (const link of this.#oldIn('retired').slice(0, -OLD_PROCESSES_MAX)) {
      log.info({ pid: link.pid }, 'resetting the connections of the oldest traffic process');
      void link.end();
    }
    if (hadProblem) onChange();
  }

  async #failed(reason: string): Promise<void> {
    if (this.#isStopping) return;
    const { stateDir, log, onChange } = this.#options;
    const output = await lastOutput(stateDir);
    log.warn({ reason, output }, 'the traffic process has failed; starting another');
    this.#failures = [...this.#recentFailures(), { atMs: performance.now(), reason }];
    if (this.problem === '') return;
    for (const message of WITHOUT_MESH)
      if (!this.#reportedKinds.has(message.t)) this.#report({ t: 'fromMesh', message });
    onChange();
  }

  async #fallBack(): Promise<void> {
    if (this.#isStopping) return;
    const { data, log, onChange } = this.#options;
    const threads = (this.#fallback = new TrafficThreads(data, log));
    log.error({}, this.problem);
    threads.listen((report) => this.#report(report));
    for (const change of this.state.snapshot()) threads.send(change);
    await threads
      .start()
      .catch((error: unknown) => log.error({ error }, 'cannot start the routing mesh'));
    onChange();
  }

  #attach(link: Link): void {
    link.onReport = (report) => {
      if (link === this.#current || report.message.t === 'requests') this.#report(report);
    };
    link.send({ t: 'attach' });
    link.send({ t: 'ping' });
  }

  #report(report: Report): void {
    this.#reportedKinds.add(report.message.t);
    if (report.message.t === 'known') this.state.record(report.message);
    for (const listener of this.#listeners) listener(report);
    if (report.message.t !== 'listening') return;
    const { port } = report.message;
    if (this.#meshPort !== undefined && this.#meshPort !== port) this.#options.onChange();
    this.#meshPort = port;
  }

  #oldIn(phase: Link['phase']): readonly Link[] {
    return this.#old.filter((link) => link.phase === phase);
  }

  #recentFailures() {
    return this.#failures.filter(({ atMs }) => performance.now() - atMs < FAILURES.windowMs);
  }

  /** Also returns after the limit, and when the node stops. */
  async #until(condition: () => boolean, limitMs = WAIT_MS): Promise<void> {
    for (let ms = 0; ms < limitMs && !this.#isStopping && !condition(); ms += POLL_MS)
      await sleep(POLL_MS);
  }
}
