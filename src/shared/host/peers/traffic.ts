/**
 * The TCP connections that pass through this node, so that a stop can wait for requests in progress (MSH17). The
 * proxy knows no application protocol: a request is in progress while the client has sent last, or data still flows.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { cut } from './pipe-both.ts';

/** A connection on which the task has sent last counts as idle after this time. */
const QUIET_MS = 1000;
const POLL_MS = 25;

type Activity = { isAwaitingTask: boolean; lastMs: number };

/** Records that the client has sent data, or that the task has sent data or accepted the connection. */
export type OnActivity = (isFromClient: boolean) => void;

export class Traffic {
  readonly #connections = new Map<Duplex, Activity>();

  /** Tracks the connection until it closes. */
  add(client: Duplex): OnActivity {
    const activity = { isAwaitingTask: true, lastMs: performance.now() };
    this.#connections.set(client, activity);
    client.once('close', () => this.#connections.delete(client));
    return (isFromClient) => {
      activity.isAwaitingTask = isFromClient;
      activity.lastMs = performance.now();
    };
  }

  /**
   * Waits until no request is in progress, at most `withinMs`, and then closes every connection. Resolves with the
   * number of requests that were still in progress; they are reset, so that none looks complete.
   */
  async finish(withinMs: number): Promise<number> {
    const untilMs = performance.now() + withinMs;
    while (this.#busy().size > 0 && performance.now() < untilMs) await sleep(POLL_MS);
    const busy = this.#busy();
    for (const client of this.#connections.keys()) {
      // A reset would discard the end of a response that the kernel has yet to deliver.
      if (client instanceof Socket && !busy.has(client)) client.destroy();
      else cut(client);
    }
    return busy.size;
  }

  #busy(): ReadonlySet<Duplex> {
    const quietSinceMs = performance.now() - QUIET_MS;
    const busy = new Set<Duplex>();
    for (const [client, { isAwaitingTask, lastMs }] of this.#connections) {
      if (isAwaitingTask || lastMs > quietSinceMs || client.writableLength > 0) busy.add(client);
    }
    return busy;
  }
}
