/** Watches a container's anonymous volumes until it has written to each of them (ANON6). */
import {
  type ContainerMount,
  detectWrites,
  isVisible,
  type StartedContainer,
} from '../../../../../shared/host/docker/written-volumes.ts';
import type { WrittenVolume } from '../../../../../shared/wire/gen/mounts.ts';

const PAUSE_MIN_MS = 2000;
/** A pause is this many times as long as a check, because an image may fill a volume with many files. */
const PAUSE_FACTOR = 100;

type Options = {
  readonly container: StartedContainer;
  readonly volumes: readonly ContainerMount[];
  /** Gets all volumes that have been written to so far. */
  readonly onWritten: (volumes: readonly WrittenVolume[]) => void;
  readonly onError: (error: unknown) => void;
};

export class WriteWatch {
  readonly #options: Options;
  readonly #written = new Set<ContainerMount>();
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;
  #lastCheckMs = 0;

  /** Undefined if there are no volumes, or this worker cannot see the engine's files. */
  static async open(options: Options): Promise<WriteWatch | undefined> {
    const [first] = options.volumes;
    const canSee = first !== undefined && (await isVisible(first.Source).catch(options.onError));
    return canSee === true ? new WriteWatch(options) : undefined;
  }

  private constructor(options: Options) {
    this.#options = options;
    void this.#poll();
  }

  /** Checks once more, after the container has stopped. */
  finish(): Promise<void> {
    this.stop();
    return this.#check();
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  async #poll(): Promise<void> {
    const beganMs = performance.now();
    await this.#check();
    if (this.#isStopped || this.#written.size === this.#options.volumes.length) return;
    const checkMs = performance.now() - beganMs;
    // A single slow check shows a busy host, as during a deploy, and not a large volume.
    const pauseMs = Math.max(PAUSE_MIN_MS, Math.min(checkMs, this.#lastCheckMs) * PAUSE_FACTOR);
    this.#lastCheckMs = checkMs;
    this.#timer = setTimeout(() => void this.#poll(), pauseMs).unref();
  }

  async #check(): Promise<void> {
    const { container, volumes, onWritten, onError } = this.#options;
    const known = this.#written.size;
    for (const volume of volumes.filter((each) => !this.#written.has(each))) {
      try {
        if (await detectWrites(volume, container)) this.#written.add(volume);
      } catch (error) {
        onError(error);
      }
    }
    if (this.#written.size === known) return;
    onWritten(
      [...this.#written].map(({ Name: volume = '', Destination: target }) => ({ target, volume })),
    );
  }
}
