/** Pauses the containers that write to some volumes, and makes sure that they run again. */
import { abortable } from '../../../shared/kit/abortable.ts';
import { closeGate } from '../../../shared/host/docker/pause-gate.ts';
import type { VolumeEngine } from '../engine.ts';
import type { Leftovers } from '../leftovers.ts';
import { Locks } from '../locks.ts';
import { pauseContainer, setPaused, startGuard } from './pause-guard.ts';

/** How much later than this thread the guard acts. */
const GUARD_DELAY_MS = 1000;

/** The work did not finish within `max_pause`. The containers run again. */
export class PauseTooLongError extends Error {
  readonly maxMs: number;

  constructor(maxMs: number) {
    super(`the capture needs a longer pause than ${maxMs / 1000}s; raise max_pause`);
    this.maxMs = maxMs;
  }
}

/** A writer was not paused throughout, as when its container restarts. Another attempt may succeed. */
export class UnpausedWriterError extends Error {}

type Pause = {
  readonly volumes: readonly string[];
  readonly maxMs: number;
  /** Awaited when nothing on this node can delay the pause any more. */
  readonly onArmed?: () => Promise<void> | undefined;
};

export class Pauses {
  readonly #engine: VolumeEngine;
  readonly #socket: string;
  readonly #leftovers: Leftovers;
  /** One pause at a time: two may concern the same container. */
  readonly #locks = new Locks();

  constructor(engine: VolumeEngine, engineSocket: string, leftovers: Leftovers) {
    this.#engine = engine;
    this.#socket = engineSocket;
    this.#leftovers = leftovers;
  }

  /** Unpauses the containers that an earlier process or a failed call has left paused. */
  async recover(signal: AbortSignal): Promise<void> {
    using _ = await this.#locks.take(['pause'], signal);
    for (const id of await this.#leftovers.list('paused')) await this.#unpause(id);
  }

  /**
   * Runs the work while nothing writes to the volumes. The engine is asked nothing else meanwhile,
   * because Docker 20.10 may hang on a paused container.
   *
   * @param work gets the volumes that have no writer to pause. One may start and stop again unseen
   * @returns how many milliseconds the containers were paused; 0 if none writes to the volumes
   * @throws PauseTooLongError after `maxMs`, or UnpausedWriterError
   */
  async during(
    pause: Pause,
    signal: AbortSignal,
    work: (signal: AbortSignal, idle: readonly string[]) => Promise<void>,
  ): Promise<number> {
    using _ = await this.#locks.take(['pause'], signal);
    const { volumes } = pause;
    const writers = await Promise.all(volumes.map((name) => this.#writers([name])));
    const ids = [...new Set(writers.flat())];
    const idle = volumes.filter((_name, index) => writers[index]?.length === 0);
    let pausedMs = 0;
    if (ids.length === 0) {
      await pause.onArmed?.();
      await work(signal, idle);
    } else pausedMs = await this.#paused(ids, pause, signal, (inPause) => work(inPause, idle));
    if ((await this.#writers(volumes)).some((id) => !ids.includes(id))) {
      throw new UnpausedWriterError(
        'a container started to write to the volume during the capture',
      );
    }
    return pausedMs;
  }

  /** A container that a user has paused stays so. */
  async #writers(volumes: readonly string[]): Promise<readonly string[]> {
    const users = await this.#engine.users(volumes);
    return users.filter(({ writes, isPaused }) => writes && !isPaused).map(({ id }) => id);
  }

  async #paused(
    ids: readonly string[],
    { maxMs, onArmed }: Pause,
    outer: AbortSignal,
    work: (signal: AbortSignal) => Promise<void>,
  ): Promise<number> {
    using gate = new DisposableStack();
    gate.use(await closeGate(ids, outer));
    await onArmed?.();
    for (const id of ids) await this.#leftovers.add('paused', id);
    const guard = await startGuard(this.#socket, ids, maxMs + GUARD_DELAY_MS);
    const overdue = new AbortController();
    using _ = setTimeout(() => overdue.abort(new PauseTooLongError(maxMs)), maxMs);
    const signal = AbortSignal.any([outer, overdue.signal]);
    const startedAt = performance.now();
    const pausing = ids.map((id) => pauseContainer(this.#socket, id, signal));
    const working = Promise.all(pausing).then(async (paused) => {
      if (paused.includes(false))
        throw new UnpausedWriterError('a container stopped before it could be paused');
      return work(signal);
    });
    // The containers do not wait for a program that is slow to stop.
    await Promise.allSettled([abortable(working, signal)]);
    const wasAborted = signal.aborted;
    await Promise.allSettled(pausing);
    const unpaused = await Promise.allSettled(ids.map((id) => this.#unpause(id)));
    gate.dispose();
    const pausedMs = Math.ceil(performance.now() - startedAt);
    const failure = unpaused.find((result) => result.status === 'rejected');
    if (failure === undefined) guard.dismiss();
    else guard.trigger();
    await Promise.allSettled([working]);
    if (failure !== undefined) throw failure.reason;
    if (wasAborted) throw signal.reason;
    await working;
    if (unpaused.some((result) => result.status === 'fulfilled' && !result.value)) {
      throw new UnpausedWriterError('a container was unpaused or stopped during the capture');
    }
    return pausedMs;
  }

  async #unpause(id: string): Promise<boolean> {
    const wasPaused = await setPaused(this.#socket, id, 'unpause');
    await this.#leftovers.delete('paused', id);
    return wasPaused;
  }
}
