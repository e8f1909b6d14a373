/** Captures: copies of volumes as they were at one instant, for standby copies and backups. */
import { dirname } from 'node:path';
import { whyOf } from '../../shared/kit/why.ts';
import { DEFAULT_MAX_PAUSE_MS } from '../../shared/model/volumes.ts';
import { CaptureDirectory } from './capture-directory.ts';
import { Directory, directoryName } from './directories.ts';
import type { EngineVolume } from './engine.ts';
import type { Leftovers } from './leftovers.ts';
import { Locks } from './locks.ts';
import { type Home, ownData } from './own-data.ts';
import type { Pauses } from './pause.ts';
import type { Baseline, Survey } from './survey.ts';
import type { Capture, CaptureRequest, HookPlace, VolumeLog, VolumeRef } from './tools.ts';

const HOOK_MS_MAX = 3_600_000;
/** A mirror takes the volume's size once more, so it is kept only while captures are frequent. */
const MIRROR_IDLE_MS = 90 * 60_000;

/** With a pause, it has a survey of each volume at that instant. */
export type SurveyedCapture = Capture & { readonly surveys: readonly Survey[] };

export type CapturesOptions = Home & {
  readonly pauses: Pauses;
  readonly leftovers: Leftovers;
  readonly log: VolumeLog;
};

type Part = { readonly source: string; readonly into: CaptureDirectory };

const idOf = ({ recordId }: VolumeRef): string => `capture-${recordId}`;
const nameOf = (volume: VolumeRef): string => directoryName(volume.name, idOf(volume));

export class Captures {
  readonly #options: CapturesOptions;
  readonly #locks = new Locks();
  /** By the name of the engine volume. */
  readonly #directories = new Map<string, CaptureDirectory>();
  readonly #expiries = new Map<string, NodeJS.Timeout>();

  constructor(options: CapturesOptions) {
    this.#options = options;
  }

  /** Removes the directories of an earlier process, which nothing is known about. */
  async recover(signal: AbortSignal): Promise<void> {
    for (const name of await this.#options.leftovers.list('capture')) {
      using _ = await this.#locks.take([name], signal);
      if (!this.#directories.has(name)) await this.#remove(name);
    }
  }

  /** Removes the mirror of a volume that has left the node, as soon as it is not in use. */
  forget(volume: VolumeRef): void {
    if (this.#directories.has(nameOf(volume))) this.#expire(nameOf(volume), 0);
  }

  close(): void {
    for (const timer of this.#expiries.values()) clearTimeout(timer);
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

  /** @param baselines for each volume, those that its survey will be compared with */
  async capture(
    request: CaptureRequest,
    signal: AbortSignal,
    baselines: readonly (readonly Baseline[])[] = [],
  ): Promise<SurveyedCapture> {
    await using held = new AsyncDisposableStack();
    held.use(await this.#locks.take(request.volumes.map(nameOf), signal));
    const sources: EngineVolume[] = [];
    for (const volume of request.volumes) sources.push(await ownData(this.#options, volume));
    let result: Omit<SurveyedCapture, typeof Symbol.asyncDispose>;
    if (request.pause) {
      const parts: Part[] = [];
      for (const [index, volume] of request.volumes.entries()) {
        held.defer(() => this.#release(nameOf(volume)));
        parts.push({ source: sources[index]?.path ?? '', into: await this.#open(volume) });
      }
      const directories = parts.map(({ into }) => dirname(into.directory.path));
      result = { directories, ...(await this.#fill(request, parts, baselines, signal)) };
    } else {
      await this.#withAfterOnFailure(request, () => this.#hook(request, 'before', signal));
      held.defer(() => this.#after(request));
      result = {
        directories: sources.map(({ path }) => dirname(path)),
        atMs: Date.now(),
        surveys: [],
      };
    }
    const kept = held.move();
    return { ...result, [Symbol.asyncDispose]: () => kept.disposeAsync() };
  }

  async #fill(
    request: CaptureRequest,
    parts: readonly Part[],
    baselines: readonly (readonly Baseline[])[],
    signal: AbortSignal,
  ): Promise<Pick<SurveyedCapture, 'atMs' | 'surveys'>> {
    const volumes = request.volumes.map(({ name }) => name);
    const maxMs = request.maxPauseMs ?? DEFAULT_MAX_PAUSE_MS;
    const surveys: Survey[] = [];
    let atMs = 0;
    for (const { source, into } of parts) await into.prepare(source, signal);
    await this.#withAfterOnFailure(request, async () => {
      await this.#hook(request, 'before', signal);
      for (const { source, into } of parts) await into.prepare(source, signal);
      atMs = Date.now();
      await this.#options.pauses.during({ volumes, maxMs }, signal, async (inPause) => {
        for (const [index, { source, into }] of parts.entries()) {
          surveys.push(await into.finish(source, baselines[index] ?? [], inPause));
        }
      });
    });
    await this.#after(request);
    for (const { into } of parts) await into.verify(signal);
    // A restore may have replaced a volume meanwhile.
    for (const volume of request.volumes) await ownData(this.#options, volume);
    return { atMs, surveys };
  }

  /** The work's error is the one that is thrown. */
  async #withAfterOnFailure(request: CaptureRequest, work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      await this.#after(request).catch((cause: unknown) => this.#options.log('warn', whyOf(cause)));
      throw error;
    }
  }

  /** It also runs after a cancellation, since it may have to undo what `before` did. */
  #after(request: CaptureRequest): Promise<void> {
    return this.#hook(request, 'after', new AbortController().signal);
  }

  async #hook(
    request: CaptureRequest,
    key: 'before' | 'after',
    signal: AbortSignal,
  ): Promise<void> {
    const [first] = request.volumes;
    if (first === undefined || request[key].length === 0) return;
    try {
      const place = { volume: first.name, service: request.hookService ?? '' };
      if (!(await this.exec(place, request[key], signal))) request.onHookSkipped?.();
    } catch (cause) {
      signal.throwIfAborted();
      throw new Error(`the ${key} command failed: ${whyOf(cause)}`, { cause });
    }
  }

  async #open(volume: VolumeRef): Promise<CaptureDirectory> {
    const { engine, leftovers } = this.#options;
    const name = nameOf(volume);
    clearTimeout(this.#expiries.get(name));
    await leftovers.add('capture', name);
    const directory = await Directory.open(engine, volume.name, idOf(volume));
    const opened = this.#directories.get(name) ?? (await CaptureDirectory.open(directory));
    this.#directories.set(name, opened);
    return opened;
  }

  /** A clone would keep the volume's old blocks allocated. */
  async #release(name: string): Promise<void> {
    if (this.#directories.get(name)?.isClone === false) this.#expire(name, MIRROR_IDLE_MS);
    else await this.#remove(name).catch((error: unknown) => this.#cannotRemove(name, error));
  }

  #expire(name: string, afterMs: number): void {
    const remove = async (): Promise<void> => {
      using _ = await this.#locks.take([name], new AbortController().signal);
      await this.#remove(name);
    };
    const expire = (): void => void remove().catch((error) => this.#cannotRemove(name, error));
    clearTimeout(this.#expiries.get(name));
    this.#expiries.set(name, setTimeout(expire, afterMs).unref());
  }

  #cannotRemove(volume: string, error: unknown): void {
    this.#options.log('warn', 'cannot remove a capture', { volume, error: whyOf(error) });
  }

  async #remove(name: string): Promise<void> {
    const { engine, leftovers } = this.#options;
    this.#directories.delete(name);
    this.#expiries.delete(name);
    if (await engine.remove(name)) await leftovers.delete('capture', name);
  }
}
