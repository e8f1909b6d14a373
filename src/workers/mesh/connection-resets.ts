/**
 * Resets the connections of one bridge's containers to tasks that are gone (SPEC.md, rules VIP9 to VIP13). A task
 * on a dead host, or behind a fence, closes no connection, so a client without a timeout would wait forever.
 */
import type { Kernel } from './bridge-device.ts';
import { type Departures, GoneTasks, type Members } from './core/gone-tasks.ts';

/** A sweep reads every connection of the bridge, so the tasks of a large update share one. */
const PAUSE_MS = 1000;

export class ConnectionResets {
  readonly #device: string;
  readonly #kernel: Kernel;
  readonly #gone: GoneTasks;
  readonly #onError: (error: unknown) => void;
  #isBusy = false;
  #isClosed = false;

  /** @param stored the tasks from before this process started */
  constructor(
    device: string,
    kernel: Kernel,
    stored: Members['tasks'] | undefined,
    onError: (error: unknown) => void,
  ) {
    this.#device = device;
    this.#kernel = kernel;
    this.#gone = new GoneTasks(stored);
    this.#onError = onError;
  }

  /** Call when the kernel has the plan's rules, so that a client's next connection reaches a running task. */
  update(plan: Members): void {
    this.#gone.update(plan, performance.now());
    if (!this.#isBusy) void this.#next();
  }

  close(): void {
    this.#isClosed = true;
  }

  async #next(): Promise<void> {
    if (this.#isClosed) return;
    const departures = this.#gone.take(performance.now());
    this.#isBusy = departures !== undefined || this.#gone.awaitsSuccessor;
    if (!this.#isBusy) return;
    if (departures !== undefined) await this.#sweep(departures).catch(this.#onError);
    setTimeout(() => void this.#next(), PAUSE_MS).unref();
  }

  async #sweep(departures: Departures): Promise<void> {
    const kernel = this.#kernel;
    try {
      await kernel.resetSockets(this.#device, (socket) =>
        this.#gone.isStale(socket, departures, () => kernel.translated(socket)?.to),
      );
    } catch (error) {
      // Clients that send are still reset.
      for (const address of departures.tasks.keys()) {
        if (this.#gone.hasLeft(address, departures)) await kernel.forgetConnections(address);
      }
      throw error;
    }
  }
}
