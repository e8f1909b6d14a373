/**
 * One minimal simulated worker: a real identity, one session at a time, and tasks that are only a
 * state. It must be cheap, because it shares its CPUs with the manager that is being measured.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Backoff } from '../../src/main/orchestration/agent/core/backoff.ts';
import { type NodeIdentity, readIdentity } from '../../src/main/cluster/ca/security-context.ts';
import { realEnv } from '../../src/main/env.ts';
import type { Pace } from '../../src/main/orchestration/dispatcher/pace.ts';
import type { ManagerLinks } from '../../src/main/cluster/link/manager-links.ts';
import type { Credentials } from '../../src/main/cluster/rpc/listener.ts';
import { SessionRequest } from '../../src/shared/wire/gen/dispatcher.ts';
import { Task } from '../../src/shared/wire/gen/objects.ts';
import { type NodeDescription, TaskState } from '../../src/shared/wire/gen/types.ts';
import { descriptionOf, skeinPlugins } from './description.ts';
import { Feeds, openLink } from './feeds.ts';
import {
  clockMs,
  type Holdings,
  type ReportMode,
  type ReturnMode,
  type Traffic,
  type WorkerKind,
} from './messages.ts';
import { type HeldTask, Reports } from './reports.ts';
import { CrowdSession } from './session.ts';
import type { Tally } from './tally.ts';
import { readAssignments, type TaskAssignment } from './wire.ts';

export type WorkerOptions = {
  /** The managers, as `host:port`. Each session attempt goes to the next one. */
  readonly managers: readonly string[];
  readonly credentials: Credentials;
  /** The worker's index among all simulated workers, from 0. */
  readonly number: number;
  readonly like: WorkerKind;
  readonly report: ReportMode;
  /** How it reconnects when its session ends; `false` if it does not. */
  readonly returns: ReturnMode;
  readonly tally: Tally;
  /**
   * The queue in which all workers of this process wait to begin a session. Real engines each have
   * their own CPU. Without the queue, thousands of attempts would delay each other's replies until
   * all timed out, and their retries would add to the load.
   */
  readonly pace: Pace;
  /**
   * Reports the end of a session if the worker is not meant to reconnect. That fails the benchmark.
   */
  readonly onError: (error: unknown) => void;
};

/** How often a worker tries to open its first session, which a busy manager may reject. */
const FIRST_ATTEMPTS_MAX = 5;

/**
 * The TLS key exchange groups of Docker Engine 20.10. Skein's agent also offers a post-quantum one,
 * which costs both sides more.
 */
const ENGINE_KEY_GROUPS = 'X25519:P-256:P-384:P-521';

/** Shared by all workers of this process, since their certificates have the same issuer. */
let tlsInfo: NodeDescription['tlsInfo'];

export class CrowdWorker {
  traffic: Traffic = { bytes: {}, lastAtMs: 0 };
  readonly #options: WorkerOptions;
  /** Set only for a Skein-like worker, as are `#link` and `#feeds`. */
  readonly #identity: NodeIdentity | undefined;
  readonly #description: NodeDescription;
  readonly #reports: Reports;
  readonly #stop = new AbortController();
  readonly #backoff = new Backoff();
  /** Tasks that stop only once the other nodes have removed them from their virtual IPs. */
  readonly #draining = new WeakSet<HeldTask>();
  #link: ManagerLinks | undefined;
  #feeds: Feeds | undefined;
  #session: CrowdSession | undefined;
  #sessionId = '';
  #attempts = 0;

  private constructor(options: WorkerOptions) {
    const { tally, credentials, number, like } = options;
    this.#options = options;
    this.#identity = like === 'skein' ? readIdentity(credentials, Date.now()) : undefined;
    tlsInfo ??= readIdentity(credentials, Date.now()).tlsInfo;
    const plugins = this.#identity === undefined ? [] : skeinPlugins(number, this.#identity);
    this.#description = descriptionOf(`crowd-${number}`, tlsInfo, plugins);
    this.#reports = new Reports({
      mode: options.report,
      seed: number,
      onCall: () => tally.called(),
      onState: (state) => {
        if (state === TaskState.RUNNING) tally.running();
        else if (state > TaskState.RUNNING) tally.ended();
        if (state >= TaskState.RUNNING) this.#feeds?.tasksChanged();
      },
    });
  }

  /** Resolves once the worker is registered and has received its first assignments. */
  static async start(options: WorkerOptions): Promise<CrowdWorker> {
    const worker = new CrowdWorker(options);
    for (let attempt = 1; ; attempt += 1) {
      try {
        void worker.#follow(await worker.#open());
        const identity = worker.#identity;
        const windowMs = (): number => worker.#backoff.windowMs;
        worker.#link = identity && openLink(options.managers, identity, windowMs);
        return worker;
      } catch (error) {
        if (attempt === FIRST_ATTEMPTS_MAX) throw error;
        worker.#reports.close();
      }
      await sleep(worker.#backoff.next(realEnv.randBelow));
    }
  }

  async holdings(): Promise<Holdings> {
    const running = [...this.#reports.tasks.values()].filter(
      ({ state }) => state === TaskState.RUNNING,
    );
    const byService = Map.groupBy(running, ({ service }) => service.id);
    const attachments = running.flatMap(({ bytes }) => (bytes ? Task.decode(bytes).networks : []));
    return {
      hostname: this.#description.hostname,
      counts: new Map(Array.from(byService, ([id, tasks]) => [id, tasks.length])),
      addresses: attachments.flatMap(({ network, addresses }) =>
        addresses.map((address) => ({ address, isIngress: network?.spec.ingress === true })),
      ),
      known: await this.#feeds?.witness?.addresses(),
    };
  }

  /** Makes up to `count` running tasks exit with an error, and returns how many did. */
  fail(count: number, serviceId?: string): number {
    return this.#reports.fail(count, serviceId);
  }

  /** Drops the connection without notifying the manager, and does not reconnect. */
  stop(): void {
    this.#stop.abort();
    this.#link?.stop();
    this.#session?.close();
    this.#reports.close();
    this.#options.tally.dropped(this.#reports.tasks.size, 0);
    for (const id of this.#reports.tasks.keys()) this.#reports.remove(id);
  }

  #request(): Uint8Array {
    const sessionId = this.#sessionId;
    return SessionRequest.encode({ description: this.#description, sessionId });
  }

  /** Opens a session. The returned `ended` rejects with the reason when the session ends. */
  async #open(): Promise<{ readonly ended: Promise<never> }> {
    const { managers, credentials, tally, pace, returns, like, number } = this.#options;
    const address = managers[(number + this.#attempts) % managers.length]!;
    this.#attempts += 1;
    await pace.turn();
    this.#stop.signal.throwIfAborted();
    const { rootPem } = credentials;
    const keyGroups = returns === 'skein' || like === 'skein' ? undefined : ENGINE_KEY_GROUPS;
    const session = new CrowdSession({
      target: { to: 'manager', address, rootPem, identity: credentials, keyGroups },
      request: () => this.#request(),
      onAssignments: (bytes) => this.#apply(bytes),
      onReceived: (stream, bytes) => {
        this.traffic.bytes[stream] = (this.traffic.bytes[stream] ?? 0) + bytes;
        this.traffic.lastAtMs = clockMs();
      },
      onBeat: (ms, windowMs) => {
        tally.beat(ms);
        if (returns === 'skein') this.#backoff.windowMs = windowMs;
      },
    });
    this.#session = session;
    tally.tried();
    try {
      await session.open();
      this.#sessionId = session.id;
      this.#backoff.reset();
      this.#reports.open(session);
      session.run();
      if (like === 'skein') this.#feeds = new Feeds(session, this.#reports.tasks, number === 0);
      const { ended } = session;
      await Promise.race([session.reported, ended]);
      tally.opened();
      void ended.catch(() => tally.closed());
      return { ended };
    } catch (error) {
      session.close();
      throw error;
    }
  }

  /** Waits for the session to end, and then reconnects with backoff until the worker is stopped. */
  async #follow(first: { readonly ended: Promise<never> }): Promise<void> {
    const { managers, returns, onError } = this.#options;
    const { signal } = this.#stop;
    let session: { readonly ended: Promise<never> } | undefined = first;
    while (!signal.aborted) {
      const fromMs = clockMs();
      try {
        session ??= await this.#open();
        await session.ended;
      } catch (error) {
        this.#reports.close();
        if (signal.aborted) return;
        if (returns === false) {
          this.stop();
          return onError(error);
        }
      }
      session = undefined;
      const delayMs = this.#backoff.next(realEnv.randBelow, managers.length, clockMs() - fromMs);
      await sleep(delayMs, undefined, { signal }).catch(() => undefined);
    }
  }

  #apply(bytes: Uint8Array): void {
    const { tally } = this.#options;
    const { complete, tasks: changes } = readAssignments(bytes);
    if (complete) this.#keepOnly(new Set(changes.map(({ id }) => id)));
    for (const change of changes) {
      if (change.desired !== TaskState.NEW) this.#want(change);
      else if (this.#reports.remove(change.id)) {
        tally.dropped(1, 1);
        this.#feeds?.tasksChanged();
      }
    }
  }

  /**
   * Applies an assignment. A Skein worker first removes a running task from the virtual IPs, and
   * then stops it.
   */
  #want(change: TaskAssignment): void {
    const task = this.#reports.tasks.get(change.id);
    const feeds = this.#feeds;
    if (task === undefined) this.#options.tally.assigned();
    const isReached = task?.state === TaskState.RUNNING && task.service.networkIds.length > 0;
    if (feeds === undefined || !isReached || change.desired !== TaskState.SHUTDOWN) {
      this.#reports.want(change);
    } else if (!this.#draining.has(task)) {
      this.#draining.add(task);
      void this.#stopAfter(feeds.withdraw(task), change);
    }
  }

  async #stopAfter(withdrawn: Promise<void>, change: TaskAssignment): Promise<void> {
    await withdrawn;
    if (this.#reports.tasks.has(change.id)) this.#reports.want(change);
  }

  #keepOnly(ids: ReadonlySet<string>): void {
    const { tasks } = this.#reports;
    for (const id of tasks.keys()) {
      if (!ids.has(id) && this.#reports.remove(id)) this.#options.tally.dropped(1, 1);
    }
  }
}
