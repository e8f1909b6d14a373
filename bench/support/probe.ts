/**
 * A probe that is preloaded into a real `skein manager`. It records what the store commits and
 * when, what is written to the raft log, and how long the main thread's event-loop iterations
 * (*turns*) are. It answers over the process's IPC channel and changes nothing. A manager of
 * another checkout gets this same probe, so that both have the same overhead.
 */
import assert from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { isMainThread } from 'node:worker_threads';
import type { LmdbLog } from '../../src/main/cluster/raft/log/lmdb-log.ts';
import type { ReplicatedStore } from '../../src/main/cluster/store/store.ts';
import type { Change, Commit } from '../../src/main/cluster/store/transaction.ts';
import type { TaskRow } from '../../src/main/cluster/store/view.ts';
import type { UpdateTaskStatusRequest } from '../../src/shared/wire/gen/dispatcher.ts';
import type { SERVICES } from '../../src/shared/wire/gen/services.ts';
import { NodeStatusState, TaskState } from '../../src/shared/wire/gen/types.ts';
import type { ProbeReading, Spread, TaskCounts, ToProbe, Work } from './probe-messages.ts';
import { type Turn, Turns } from './turns.ts';

/** Whether the probe also times event-loop iterations, and each task's creation and assignment. */
const IS_DETAILED = process.env['SKEIN_BENCH_WATCH_TURNS'] !== 'no';

/** A histogram of task latencies, in whole milliseconds. */
class Times {
  readonly #byMs = new Map<number, number>();
  #count = 0;

  add(ms: number): void {
    const whole = Math.max(0, Math.round(ms));
    this.#count += 1;
    this.#byMs.set(whole, (this.#byMs.get(whole) ?? 0) + 1);
  }

  clear(): void {
    this.#byMs.clear();
    this.#count = 0;
  }

  spread(): Spread {
    const sorted = [...this.#byMs].toSorted(([a], [b]) => a - b);
    const at = (share: number): number => {
      let left = Math.max(1, Math.ceil(share * this.#count));
      for (const [ms, count] of sorted) if ((left -= count) <= 0) return ms;
      return 0;
    };
    const count = this.#count;
    return { count, firstMs: at(0), p50Ms: at(0.5), p99Ms: at(0.99), lastMs: at(1) };
  }
}

const noWork = (): Work => ({
  taskWrites: 0,
  statusCalls: 0,
  statuses: new Map(),
  confirmations: 0,
});

class Probe {
  work = noWork();
  #store: ReplicatedStore | undefined;
  readonly #turns = new Turns();
  readonly #created = new Times();
  readonly #assigned = new Times();
  readonly #running = new Times();
  readonly #assignedAfter = new Times();
  readonly #runningAfter = new Times();
  #log = { entries: 0, bytes: 0, writes: 0 };
  #sinceMs = Date.now();
  #sinceService = false;
  #runningNow = 0;
  /** The longest event-loop iterations during measured work, keyed by start time. */
  readonly longestTurns = new Map<number, Turn>();

  watchTurns(): void {
    this.#turns.watch();
  }

  /**
   * Attaches to the store, and counts the tasks that a restarted manager already has as running.
   */
  watch(store: ReplicatedStore): void {
    this.#store = store;
    store.view((view) => {
      for (const { state } of view.tasks.all())
        if (state === TaskState.RUNNING) this.#runningNow += 1;
    });
  }

  saved(entries: readonly { readonly data?: Uint8Array | undefined }[]): void {
    this.#log.writes += 1;
    this.#log.entries += entries.length;
    for (const { data } of entries) this.#log.bytes += data?.length ?? 0;
  }

  commit(commit: Commit): void {
    const nowMs = Date.now();
    for (const change of commit.changes) if (change.kind === 'task') this.#task(change, nowMs);
  }

  #task(change: Extract<Change, { kind: 'task' }>, nowMs: number): void {
    const { action, object: row } = change;
    const { state } = row;
    this.work.taskWrites += 1;
    if (action === 'remove') {
      if (state === TaskState.RUNNING) this.#runningNow -= 1;
      return;
    }
    const before = change.action === 'update' ? change.old.state : TaskState.NEW;
    const hasStarted = before !== TaskState.RUNNING && state === TaskState.RUNNING;
    if (hasStarted) {
      this.#running.add(nowMs - this.#startMs(row));
      this.#runningNow += 1;
    }
    if (before === TaskState.RUNNING && state !== TaskState.RUNNING) this.#runningNow -= 1;
    if (!IS_DETAILED) return;
    if (action === 'create') this.#created.add(nowMs - this.#startMs(row));
    if (before < TaskState.ASSIGNED && state >= TaskState.ASSIGNED) {
      this.#assigned.add(nowMs - this.#startMs(row));
      this.#assignedAfter.add(nowMs - row.createdAtMs);
    }
    if (hasStarted) this.#runningAfter.add(nowMs - row.createdAtMs);
  }

  #readyNodes(): number {
    let ready = 0;
    this.#store?.view((view) => {
      for (const { status } of view.nodes.all())
        if (status.state === NodeStatusState.READY) ready += 1;
    });
    return ready;
  }

  #startMs(row: TaskRow): number {
    if (!this.#sinceService) return this.#sinceMs;
    const service = this.#store?.view((view) => view.services.get(row.serviceId));
    const at = service?.meta.createdAt;
    return at === undefined ? this.#sinceMs : at.seconds * 1000 + at.nanos / 1e6;
  }

  reset(since: 'now' | 'service'): void {
    this.#sinceMs = Date.now();
    this.#sinceService = since === 'service';
    for (const times of this.#all) times.clear();
    this.#log = { entries: 0, bytes: 0, writes: 0 };
    this.work = noWork();
    this.#turns.reset();
  }

  get #all(): readonly Times[] {
    const placed = [this.#assigned, this.#assignedAfter];
    return [this.#created, ...placed, this.#running, this.#runningAfter];
  }

  counts(): TaskCounts {
    const stored = this.#store?.view((view) => view.tasks.size) ?? 0;
    return { running: this.#runningNow, stored };
  }

  read(): ProbeReading {
    const usage = this.#store?.taskUsage;
    const tasks = this.counts();
    for (const turn of this.#turns.longest) this.longestTurns.set(turn.fromMs, turn);
    return {
      readyNodes: this.#readyNodes(),
      tasks,
      work: this.work,
      created: this.#created.spread(),
      assigned: this.#assigned.spread(),
      running: this.#running.spread(),
      assignedAfter: this.#assignedAfter.spread(),
      runningAfter: this.#runningAfter.spread(),
      log: this.#log,
      mainThread: this.#turns.read(),
      storeBytesPerTask: (usage?.allocatedBytes ?? 0) / Math.max(1, tasks.stored),
    };
  }
}

/** Replaces a method with a wrapper that `by` builds from the original. */
function replace<K extends string, F>(
  prototype: Record<K, F>,
  method: K,
  by: (original: F) => F,
): void {
  Object.defineProperty(prototype, method, { value: by(prototype[method]) });
}

function urlInManager(path: string): string {
  const checkout = process.env['SKEIN_BENCH_CHECKOUT'];
  assert(checkout !== undefined, 'SKEIN_BENCH_CHECKOUT is not set');
  // In older checkouts, the folders of this layer are directly in src/main.
  const hasLayers = existsSync(join(checkout, 'src/main/cluster'));
  return pathToFileURL(join(checkout, hasLayers ? path : path.replace('/cluster/', '/'))).href;
}

type Decoder<T> = { readonly decode: (bytes: Uint8Array) => T };

/** Counts calls where their requests are decoded, which only the leader does. */
async function countCalls(probe: Probe): Promise<void> {
  const table: { SERVICES: typeof SERVICES } = await import(
    urlInManager('src/shared/wire/gen/services.ts')
  );
  const { Dispatcher, Routes } = table.SERVICES;
  const reports: Decoder<UpdateTaskStatusRequest> = Dispatcher.UpdateTaskStatus.request;
  const confirmations: Decoder<unknown> = Routes.ConfirmNetworks.request;
  replace(reports, 'decode', (decode) => (bytes: Uint8Array) => {
    const request = decode(bytes);
    const { statuses } = probe.work;
    probe.work.statusCalls += 1;
    for (const { status } of request.updates)
      if (status !== undefined) statuses.set(status.state, (statuses.get(status.state) ?? 0) + 1);
    return request;
  });
  replace(confirmations, 'decode', (decode) => (bytes: Uint8Array) => {
    probe.work.confirmations += 1;
    return decode(bytes);
  });
}

async function install(): Promise<void> {
  const stores: { ReplicatedStore: typeof ReplicatedStore } = await import(
    urlInManager('src/main/cluster/store/store.ts')
  );
  const logs: { LmdbLog: typeof LmdbLog } = await import(
    urlInManager('src/main/cluster/raft/log/lmdb-log.ts')
  );
  const probe = new Probe();
  await countCalls(probe);
  if (IS_DETAILED) probe.watchTurns();
  const watched = new WeakSet<ReplicatedStore>();
  // The probe gets hold of the store by intercepting the first call of its `watch`.
  type Watch = ReplicatedStore['watch'];
  const watchToo = (original: Watch): Watch =>
    function watch(this: ReplicatedStore, listener, interest): () => void {
      if (!watched.has(this)) {
        watched.add(this);
        original.call(this, (commit) => probe.commit(commit));
        probe.watch(this);
      }
      return original.call(this, listener, interest);
    };
  replace(stores.ReplicatedStore.prototype, 'watch', watchToo);
  type Save = LmdbLog['save'];
  const saveToo = (original: Save): Save =>
    function save(this: LmdbLog, ready, received): Promise<void> {
      probe.saved(ready.entries);
      return original.call(this, ready, received);
    };
  replace(logs.LmdbLog.prototype, 'save', saveToo);
  process.on('message', (message: ToProbe) => {
    if (message.t === 'reset') probe.reset(message.since);
    process.send?.(message.t === 'read' ? probe.read() : probe.counts());
  });
  process.channel?.unref();
  const file = process.env['SKEIN_BENCH_TURNS'];
  if (file === undefined) return;
  process.on('exit', () => writeFileSync(file, JSON.stringify([...probe.longestTurns.values()])));
}

if (isMainThread) await install();
