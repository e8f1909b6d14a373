/** Remembers for a day, also across restarts, the out-of-memory kills of this node's tasks and of the node itself. */
import * as v from 'valibot';
import {
  hasHostPids,
  isKillIn,
  loggedKills,
  oomKillsIn,
  counterFileOf,
} from '../../../shared/host/oom-kills.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { OOM_KILLS } from '../../../shared/model/nodes/oom-kills.ts';
import { taskCause } from '../../../shared/model/tasks/task-cause.ts';
import { HOST_SERIES } from '../../../shared/model/monitoring/usage.ts';
import { Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState, type TaskStatus } from '../../../shared/wire/gen/types.ts';
import type { OomKill } from '../../../shared/wire/gen/usage.ts';
import { CacheFile, type CacheFileOptions } from './cache-file.ts';

/** The node's process, until it stops cleanly. */
const Run = v.object({
  pid: v.number(),
  /** Since the boot. */
  startedUs: v.number(),
  counterFile: v.string(),
  counted: v.number(),
});
type Run = v.InferOutput<typeof Run>;

const Stored = v.pipe(
  v.string(),
  v.parseJson(),
  v.object({
    bootId: v.string(),
    run: v.optional(Run),
    counted: v.array(v.tuple([v.string(), v.number()])),
    kills: v.array(
      v.object({
        serviceId: v.string(),
        limitBytes: v.number(),
        sinceMs: v.number(),
        lastMs: v.number(),
      }),
    ),
  }),
);

const REAL_HOST = { hasHostPids, loggedKills, oomKillsIn, counterFileOf, nowMs: () => Date.now() };

/** The count of a task whose own end has been noted. Its status may be repeated. */
const ENDED = Number.MAX_SAFE_INTEGER;

export type OomKillsOptions = Pick<CacheFileOptions, 'directory' | 'key' | 'log'> & {
  readonly bootId: string;
  /** An encoded task of this node. */
  readonly taskOf: (taskId: string) => Uint8Array | undefined;
  /** Replaced in tests. */
  readonly host?: typeof REAL_HOST;
};

export class OomKills {
  readonly #options: OomKillsOptions;
  readonly #host: typeof REAL_HOST;
  readonly #file: CacheFile;
  /** Oldest first. */
  #kills: readonly OomKill[] = [];
  /** By task ID, the kills that were already noted. */
  #counted = new Map<string, number>();
  #run: Run | undefined;

  constructor(options: OomKillsOptions) {
    const encode = (): Uint8Array => {
      const state = { run: this.#run, counted: [...this.#counted], kills: this.#recent() };
      return Buffer.from(JSON.stringify({ bootId: options.bootId, ...state }));
    };
    this.#options = options;
    this.#host = options.host ?? REAL_HOST;
    const content = 'out-of-memory kills';
    this.#file = new CacheFile({ ...options, name: 'oom.bin', content, encode });
  }

  /** Never rejects: an unreadable file is logged, and counts as missing. */
  async start(): Promise<void> {
    await this.#read().catch((error: unknown) => {
      const fields = { file: this.#file.path, reason: whyOf(error) };
      this.#options.log.warn(fields, 'cannot read the saved out-of-memory kills');
    });
    const counterFile = this.#host.counterFileOf();
    const startedUs = Number(process.hrtime.bigint() / 1000n);
    const counted = this.#host.oomKillsIn(counterFile) ?? 0;
    this.#run = { pid: process.pid, startedUs, counterFile, counted };
    this.#file.changed(true);
  }

  stop(): Promise<void> {
    this.#run = undefined;
    this.#file.changed(true);
    return this.#file.close();
  }

  report(): readonly OomKill[] {
    this.#recountOwn();
    return this.#recent();
  }

  /** Takes the counter of a running task's cgroup, or that of the host. */
  onCount(taskId: string, count: number): void {
    if (taskId === HOST_SERIES) return this.#recountOwn();
    const bytes = count > (this.#counted.get(taskId) ?? 0) && this.#options.taskOf(taskId);
    if (!bytes) return;
    const { serviceId, spec } = Task.decode(bytes);
    this.#counted.set(taskId, count);
    this.#note(serviceId, spec.resources?.limits?.memoryBytes ?? 0);
  }

  /** A container's cgroup is removed when its main process ends, so only the status shows that kill. */
  onStatus(taskId: string, status: TaskStatus): void {
    // A job can exit with 0 although a part of its pipeline was killed.
    if (status.state === TaskState.COMPLETE && !this.#counted.has(taskId)) {
      const id = status.runtimeStatus?.value.containerId ?? '';
      if (this.#host.loggedKills()?.some((kill) => isKillIn(kill, id))) this.onCount(taskId, ENDED);
    }
    if (taskCause(status) !== 'out-of-memory') return;
    // After a worker was killed, the status names that cause for any later failure too.
    const wasKilled = status.runtimeStatus?.value.exitCode === OOM_KILLS.exitCode;
    if (wasKilled || !this.#counted.has(taskId)) this.onCount(taskId, ENDED);
  }

  onRemoved(taskId: string): void {
    if (this.#counted.delete(taskId)) this.#file.changed(false);
  }

  async #read(): Promise<void> {
    const bytes = await this.#file.read();
    if (bytes === undefined) return;
    const { bootId, run, counted, kills } = v.parse(Stored, bytes.toString());
    const isSameBoot = bootId === this.#options.bootId;
    this.#kills = kills;
    // A task that starts again after a reboot has a new cgroup.
    this.#counted = new Map(counted.filter(([, count]) => isSameBoot || count === ENDED));
    if (!isSameBoot || run === undefined || !this.#wasKilled(run)) return;
    this.#options.log.error(
      { pid: run.pid },
      "the kernel killed this node's last process: out of memory",
    );
    this.#note('', 0);
  }

  /** The log is exact. The counter includes the other processes of the cgroup, and systemd may have reset it. */
  #wasKilled({ pid, startedUs, counterFile, counted }: Run): boolean {
    const logged = this.#host.hasHostPids() ? this.#host.loggedKills() : undefined;
    return (
      logged?.some((kill) => kill.pid === pid && kill.atUs >= startedUs) ??
      (this.#host.oomKillsIn(counterFile) ?? 0) > counted
    );
  }

  /** A kill in the node's cgroup that the node has survived, as of restic, does not explain a later crash. */
  #recountOwn(): void {
    const run = this.#run;
    const counted = run && this.#host.oomKillsIn(run.counterFile);
    if (run === undefined || counted === undefined || counted === run.counted) return;
    this.#run = { ...run, counted };
    this.#file.changed(true);
  }

  #note(serviceId: string, limitBytes: number): void {
    const lastMs = this.#host.nowMs();
    const recent = this.#recent();
    const old = recent.find(
      (kill) => kill.serviceId === serviceId && kill.limitBytes === limitBytes,
    );
    const kill = { serviceId, limitBytes, sinceMs: old?.sinceMs ?? lastMs, lastMs };
    this.#kills = [...recent.filter((each) => each !== old), kill].slice(-OOM_KILLS.reportsMax);
    this.#file.changed(old === undefined);
  }

  #recent(): readonly OomKill[] {
    return this.#kills.filter(({ lastMs }) => this.#host.nowMs() - lastMs < OOM_KILLS.listedMs);
  }
}
