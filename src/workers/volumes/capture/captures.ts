/** Captures: copies of volumes as they were at one instant, for standby copies and backups. */
import { addAbortListener } from 'node:events';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { whyOf } from '../../../shared/kit/why.ts';
import { DEFAULT_MAX_PAUSE_MS } from '../../../shared/model/data/volumes.ts';
import { PAUSE_EXCEEDED } from '../../../shared/model/data/volume-moves.ts';
import { type BackupHooks, BackupStep } from '../../../shared/wire/gen/backups.ts';
import type { VolumeCaptures } from '../../../shared/wire/gen/volume_jobs.ts';
import { type CaptureDirectory, MirrorLostError } from './capture-directory.ts';
import { CaptureHistory } from './capture-history.ts';
import { CaptureStore, type CaptureStoreOptions, type Turn } from './capture-store.ts';
import type { EngineVolume } from '../engine.ts';
import { FileCaptures } from './file-captures.ts';
import { Locks } from '../locks.ts';
import { type Home, ownData } from '../own-data.ts';
import { type Pauses, PauseTooLongError, UnpausedWriterError } from './pause.ts';
import { syncFileSystem } from '../programs.ts';
import { Audits } from '../snapshots/audits.ts';
import { VolumeSnapshot } from '../snapshots/capture.ts';
import { SnapshotStore } from '../snapshots/store.ts';
import { type Baseline, markNow, type Survey, survey } from '../survey.ts';
import type { Capture, CaptureRequest, HookPlace, VolumeRef } from '../tools.ts';

const HOOK_MS_MAX = 3_600_000;
/** A restart can spoil two attempts: one as the container stops, and one as the next starts. */
const RETRY = { attempts: 3, delayMs: 1000 } as const;
const NEVER = new AbortController().signal;

/** Unless it has `pause: false`, it has the snapshot of each pooled volume, and a survey of each other at that instant. */
export type SurveyedCapture = Capture & { readonly taken: readonly (VolumeSnapshot | Survey)[] };

export type CapturesOptions = Home & CaptureStoreOptions & { readonly pauses: Pauses };

/** For each volume, those that its survey will be compared with. */
type Baselines = readonly (readonly Baseline[])[];
type Extras = { readonly baselines: Baselines; readonly files: FileCaptures };
type Result = Omit<SurveyedCapture, typeof Symbol.asyncDispose>;
type Copied = { readonly source: string; readonly into: CaptureDirectory };
type Part = Copied | VolumeSnapshot;

const isSnapshot = (part: Part): part is VolumeSnapshot => part instanceof VolumeSnapshot;

const tooLongText = ({ maxMs }: PauseTooLongError, { purpose }: CaptureRequest): string =>
  `the capture needs a longer pause than ${maxMs / 1000}s ${PAUSE_EXCEEDED}. ` +
  `For plain files, set "pause: false" under "${purpose === 'copy' ? 'copies' : 'backup'}". ` +
  'For a database, move the volume into a pool, as "skein doctor --production" shows, or raise max_pause if it may stop for that long';

export class Captures {
  readonly snapshots: SnapshotStore;
  readonly audits: Audits;
  readonly #options: CapturesOptions;
  readonly #store: CaptureStore;
  readonly #history = new CaptureHistory();
  /** The record ids of the volumes that are being backed up. */
  readonly #locks = new Locks();

  constructor(options: CapturesOptions) {
    this.#options = options;
    this.#store = new CaptureStore(options);
    this.snapshots = new SnapshotStore(options);
    this.audits = new Audits(this.snapshots, options.log);
  }

  get report(): VolumeCaptures[] {
    const mirrors = this.#store.mirrorBytes;
    return Array.from(new Set([...mirrors.keys(), ...this.#history.recordIds]), (recordId) => ({
      recordId,
      mirrorBytes: mirrors.get(recordId) ?? 0,
      copies: this.#history.costOf(recordId, 'copy'),
      backups: this.#history.costOf(recordId, 'backup'),
    }));
  }

  async recover(signal: AbortSignal): Promise<void> {
    await this.#store.recover(signal);
    await this.snapshots.recover();
  }

  /** For a volume that has left the node, or whose data was replaced. */
  async forget(volume: VolumeRef): Promise<void> {
    this.#history.forget(volume.recordId);
    this.#store.forget(volume);
    await this.audits.forget(volume.recordId);
    await this.snapshots.forget(volume.name);
  }

  async close(): Promise<void> {
    this.#store.close();
    await this.audits.close();
    await this.snapshots.close();
  }

  /** False if no container that mounts the volume runs. Prefers a task that writes to it. */
  async exec(
    { volume, service }: HookPlace,
    command: readonly string[],
    signal: AbortSignal,
  ): Promise<boolean> {
    const { engine } = this.#options;
    const tasks = (await engine.users([volume])).filter(
      (user) => user.isTask && (service === '' || user.service === service),
    );
    const task = tasks.find(({ writes }) => writes) ?? tasks[0];
    if (task === undefined) return false;
    const limit = AbortSignal.timeout(HOOK_MS_MAX);
    await engine.exec(task.id, command, AbortSignal.any([signal, limit]));
    return true;
  }

  async capture(
    request: CaptureRequest,
    signal: AbortSignal,
    baselines: Baselines = [],
  ): Promise<SurveyedCapture> {
    const { volumes, purpose } = request;
    await using held = new AsyncDisposableStack();
    if (purpose === 'backup') {
      const recordIds = volumes.map(({ recordId }) => recordId);
      held.use(await this.#locks.take(recordIds, signal));
    }
    const sources: EngineVolume[] = [];
    for (const volume of volumes) sources.push(await ownData(this.#options, volume));
    const files = held.use(await FileCaptures.of(request, sources));
    const result = await (request.pause
      ? retrying(request, signal, (each) =>
          this.#withPause(each, sources, { held, baselines, files }, signal),
        )
      : this.#withoutPause(request, sources, held, signal));
    if (!request.pause) await files.copy(await files.paths());
    const kept = held.move();
    const directories = files.replaceIn(result.directories);
    return { ...result, directories, [Symbol.asyncDispose]: () => kept.disposeAsync() };
  }

  async #withoutPause(
    request: CaptureRequest,
    sources: readonly EngineVolume[],
    held: AsyncDisposableStack,
    signal: AbortSignal,
  ): Promise<Result> {
    await request.reach?.(BackupStep.COPIED, signal);
    try {
      await this.#hook(request, 'before', signal);
    } catch (error) {
      await this.#afterFailure(this.#after(request), error);
      throw error;
    }
    held.defer(() => this.#after(request));
    for (const { recordId } of request.volumes)
      this.#history.add(recordId, request.purpose, { pausedMs: undefined, bytes: 0 });
    this.#options.onChange();
    const directories = sources.map(({ path }) => dirname(path));
    return { directories, atMs: Date.now(), taken: [], lost: NEVER };
  }

  /** No directory is held while a hook runs, so that copies continue however long it takes. */
  async #withPause(
    request: CaptureRequest,
    sources: readonly EngineVolume[],
    { held, ...extras }: Extras & { readonly held: AsyncDisposableStack },
    signal: AbortSignal,
  ): Promise<Result> {
    const { volumes, before, purpose, reach } = request;
    const waits = before.length > 0 || reach !== undefined;
    if (request.isRequested !== true) this.#history.requireDue(request);
    const unpooled = volumes.filter((_, index) => sources[index]?.isPooled !== true);
    const take = async (): Promise<Turn> => await this.#store.take(unpooled, signal);
    let isAfterDue = false;
    let after: Promise<void> | undefined;
    try {
      // The pause should soon follow `before` and the slowest node, so the long first pass precedes them.
      if (waits) {
        await using early = await take();
        const parts = copiedIn(early, sources);
        await unlessLost(early.lost, signal, (limited) => prepare(parts, limited));
        early.keepClones();
      }
      await reach?.(BackupStep.COPIED, signal);
      isAfterDue = true;
      await this.#hook(request, 'before', signal);
      await reach?.(BackupStep.HOOKED, signal);
      await using own = new AsyncDisposableStack();
      const turn = own.use(await take());
      const copied = copiedIn(turn, sources);
      const parts: Part[] = [];
      for (const { path } of sources) {
        parts.push(
          copied.find(({ source }) => source === path) ??
            own.use(await VolumeSnapshot.prepare(this.snapshots, path, purpose, signal)),
        );
      }
      const snapshots = parts.filter(isSnapshot);
      const lost = AbortSignal.any([turn, ...snapshots].map((each) => each.lost));
      const filled = await unlessLost(lost, signal, async (limited) => {
        if (!waits) await prepare(copied, limited);
        await prepare(copied, limited);
        const result = await this.#pause(request, parts, extras, limited);
        after = this.#after(request);
        // Its error is thrown below.
        after.catch(() => undefined);
        for (const { into } of copied) await into.verify(limited);
        for (const snapshot of snapshots) await snapshot.finish(limited);
        // A restore may have replaced a volume meanwhile.
        for (const volume of volumes) await ownData(this.#options, volume);
        return result;
      });
      if (purpose === 'backup') await turn.freeze();
      const ended = Promise.withResolvers<void>();
      using _ = addAbortListener(lost, () => ended.reject(lost.reason));
      await Promise.race([after, ended.promise]);
      held.use(own.move());
      held.defer(() => {
        if (lost.aborted) this.#history.failed(request, whyOf(lost.reason));
        else this.#history.succeeded(request);
      });
      const directories = parts.map((part) =>
        dirname(isSnapshot(part) ? part.path : part.into.directory.path),
      );
      return { ...filled, directories, lost };
    } catch (error) {
      for (const volume of volumes) this.#store.forget(volume, 'clone');
      if (isAfterDue) await this.#afterFailure(after ?? this.#after(request), error);
      throw this.#withBackoff(request, error);
    }
  }

  async #pause(
    request: CaptureRequest,
    parts: readonly Part[],
    { baselines, files }: Extras,
    signal: AbortSignal,
  ): Promise<Pick<Result, 'atMs' | 'taken'>> {
    const paths = await files.paths();
    const volumes = [...request.volumes.map(({ name }) => name), ...paths];
    const maxMs = request.maxPauseMs ?? DEFAULT_MAX_PAUSE_MS;
    const taken: (VolumeSnapshot | Survey)[] = [];
    const record = (pausedMs: number): void => {
      for (const [index, { recordId }] of request.volumes.entries()) {
        const part = parts[index];
        const bytes = part === undefined || isSnapshot(part) ? 0 : part.into.takeWrittenBytes();
        this.#history.add(recordId, request.purpose, { pausedMs, bytes });
      }
      this.#options.onChange();
    };
    const snapshots = parts.filter(isSnapshot);
    const work = async (inPause: AbortSignal): Promise<void> => {
      // Together they can share one commit of the file system.
      for (const result of await Promise.allSettled(snapshots.map((each) => each.take())))
        if (result.status === 'rejected') throw result.reason;
      for (const [index, part] of parts.entries()) {
        taken.push(
          isSnapshot(part)
            ? part
            : await part.into.finish(part.source, baselines[index] ?? [], inPause),
        );
      }
      await files.copy(paths);
    };
    const [snapshot] = snapshots;
    // Even one snapshot needs the pause: btrfs writes data first and commits names later, so a file that is finished
    // in between would be empty. Flushing first keeps the pause short.
    if (snapshot !== undefined) await syncFileSystem(snapshot.source, signal);
    await request.reach?.(BackupStep.READY, signal);
    const onArmed = () => request.reach?.(BackupStep.ARMED, signal);
    const workAndWait = async (inPause: AbortSignal, idle: readonly string[]): Promise<void> => {
      // Half of the limit, so that a late node does not fail this capture.
      const waiting = request.reach?.(BackupStep.PAUSED, inPause, maxMs / 2);
      const watched = parts.filter(
        (part, index) => !isSnapshot(part) && idle.includes(volumes[index] ?? ''),
      );
      for (const result of await Promise.allSettled([
        whileUnchanged(watched, inPause, work),
        waiting,
      ]))
        if (result.status === 'rejected') throw result.reason;
    };
    const atMs = Date.now();
    try {
      record(await this.#options.pauses.during({ volumes, maxMs, onArmed }, signal, workAndWait));
    } catch (error) {
      if (error instanceof PauseTooLongError) record(maxMs);
      throw error;
    }
    return { atMs, taken };
  }

  /** These failures have stopped the tasks or filled the disk for nothing, and would do so again. */
  #withBackoff(request: CaptureRequest, cause: unknown): unknown {
    if (!(cause instanceof PauseTooLongError || cause instanceof MirrorLostError)) return cause;
    const text = cause instanceof PauseTooLongError ? tooLongText(cause, request) : cause.message;
    return new Error(this.#history.failed(request, text), { cause });
  }

  /** The first error is the one that is thrown. */
  async #afterFailure(after: Promise<void>, first: unknown): Promise<void> {
    await after.catch(
      (cause: unknown) => cause === first || this.#options.log('warn', whyOf(cause)),
    );
  }

  /** It also runs after a cancellation, since it may have to undo what `before` did. */
  #after(request: CaptureRequest): Promise<void> {
    return this.#hook(request, 'after', NEVER);
  }

  async #hook(
    request: CaptureRequest,
    key: 'before' | 'after',
    signal: AbortSignal,
  ): Promise<void> {
    const { volumes, before, after, hookService: service = '', otherHooks = [] } = request;
    const first: BackupHooks = { volume: volumes[0]?.name ?? '', service, before, after };
    const runs = [first, ...otherHooks].map(async (hooks) => {
      if (hooks[key].length > 0 && !(await this.exec(hooks, hooks[key], signal)))
        request.onHookSkipped?.(hooks.volume);
    });
    for (const result of await Promise.allSettled(runs)) {
      if (result.status === 'fulfilled') continue;
      signal.throwIfAborted();
      throw new Error(`the ${key} command failed: ${whyOf(result.reason)}`, {
        cause: result.reason,
      });
    }
  }
}

/** The hooks are repeated too, because they may have run in a container that is gone. */
async function retrying(
  request: CaptureRequest,
  signal: AbortSignal,
  capture: (request: CaptureRequest) => Promise<Result>,
): Promise<Result> {
  for (let attempt = 1; ; attempt += 1) {
    const skipped: string[] = [];
    try {
      const result = await capture({
        ...request,
        onHookSkipped: (name) => void skipped.push(name),
      });
      for (const name of skipped) request.onHookSkipped?.(name);
      return result;
    } catch (error) {
      if (!(error instanceof UnpausedWriterError) || attempt === RETRY.attempts) throw error;
    }
    // Returning to the first step ends the other nodes' wait.
    await request.reach?.(BackupStep.COPIED, signal);
    await sleep(RETRY.delayMs, undefined, { signal });
  }
}

/** A container in a crash loop can start, write and exit during the work, so only the files show that it ran. */
async function whileUnchanged(
  parts: readonly Part[],
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const ctimes = async (): Promise<bigint> => {
    let sum = 0n;
    for (const { source } of parts) sum += (await survey(source, markNow(), [], signal)).ctimeSum;
    return sum;
  };
  const before = await ctimes();
  const [result] = await Promise.allSettled([work(signal)]);
  if ((await ctimes()) !== before) {
    throw new UnpausedWriterError(
      'the volume changed during the capture; check for a container that keeps restarting, or a program on the host that writes to it',
    );
  }
  if (result.status === 'rejected') throw result.reason;
}

async function prepare(parts: readonly Copied[], signal: AbortSignal): Promise<void> {
  for (const { source, into } of parts) await into.prepare(source, signal);
}

/** The turn has a directory for each volume outside the pool. */
function copiedIn({ directories }: Turn, sources: readonly EngineVolume[]): Copied[] {
  const unpooled = sources.filter(({ isPooled }) => !isPooled);
  return directories.map((into, index) => ({ source: unpooled[index]?.path ?? '', into }));
}

/** Stops the work if a directory or snapshot is given up. */
async function unlessLost<T>(
  lost: AbortSignal,
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  try {
    return await work(AbortSignal.any([signal, lost]));
  } catch (error) {
    lost.throwIfAborted();
    throw error;
  }
}
