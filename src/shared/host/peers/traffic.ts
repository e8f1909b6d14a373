/**
 * The TCP connections that pass through this node, so that a stop can wait for requests in progress (MSH17). The
 * proxy knows no application protocol: a request is in progress while the client has sent last, or data still flows.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { kernelBytes, resetUnlessEnded } from '../socket-options.ts';
import { cut } from './pipe-both.ts';

/** A connection on which the task has sent last counts as idle after this time. */
const QUIET_MS = 1000;
const POLL_MS = 25;

type Activity = { isAwaitingTask: boolean; lastMs: number };

/** Records that the client has sent data, or that the task has sent data or accepted the connection. */
export type OnActivity = (isFromClient: boolean) => void;

export class Traffic {
  readonly #connections = new Map<Duplex, Activity>();
  #tasks = 0;

  get isEmpty(): boolean {
    return this.#connections.size === 0 && this.#tasks === 0;
  }

  /** A connection's other half, which may still be sending the end of an upload after the client has closed. */
  addTask(task: Duplex): void {
    if (task.destroyed) return;
    if (task instanceof Socket) resetUnlessEnded(task);
    this.#tasks += 1;
    task.on('close', () => (this.#tasks -= 1));
  }

  /** Tracks the connection until it closes. */
  add(client: Duplex): OnActivity {
    const activity = { isAwaitingTask: true, lastMs: performance.now() };
    if (client instanceof Socket) resetUnlessEnded(client);
    this.#connections.set(client, activity);
    client.once('close', () => this.#connections.delete(client));
    return (isFromClient) => {
      activity.isAwaitingTask = isFromClient;
      activity.lastMs = performance.now();
    };
  }

  /**
   * Waits until no request is in progress, at most `withinMs`, and then resets every connection: a quiet one may be in
   * the middle of a response. Resolves with the number of requests that were still in progress.
   */
  async finish(withinMs: number): Promise<number> {
    const untilMs = performance.now() + withinMs;
    while (this.#busy().size > 0 && performance.now() < untilMs) await sleep(POLL_MS);
    const busy = this.#busy();
    for (const client of this.#connections.keys()) {
      // If the task has ended its response, the kernel still delivers the rest.
      if (client instanceof Socket && client.writableEnded) client.destroy();
      else cut(client);
    }
    return busy.size;
  }

  #busy(): ReadonlySet<Duplex> {
    const quietSinceMs = performance.now() - QUIET_MS;
    const busy = new Set<Duplex>();
    for (const [client, { isAwaitingTask, lastMs }] of this.#connections) {
      if (isAwaitingTask || lastMs > quietSinceMs || hasQueuedData(client)) busy.add(client);
    }
    return busy;
  }
}

const hasQueuedData = (client: Duplex): boolean =>
  client.writableLength > 0 || (client instanceof Socket && kernelBytes(client) > 0);
