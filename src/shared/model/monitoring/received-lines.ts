/**
 * Which lines of tasks have been heard, so that a reader who was interrupted goes on with each line once.
 * Sources then repeat themselves from a time on. Several lines may be of one moment, so they are counted. Pure.
 */
import { millisOf, timestampOf } from '../time.ts';
import type { LogMessage, LogSubscriptionOptions } from '../../wire/gen/logbroker.ts';

/** Sources do not send in step: what another one has sent by now may be so much older, and is still on its way. */
const OVERLAP_MS = 10_000;

/** What one task has written to one stream, as far as it was heard. */
type Received = {
  readonly nodeId: string;
  /** The moment of the last line, and how many lines of it came. */
  lastMs: number;
  count: number;
  /** How many of these came again; undefined once the source is past them. */
  again: number | undefined;
  /** When the last line came. */
  cameAtMs: number;
};

export class ReceivedLines {
  readonly #received = new Map<string, Received>();

  /** All begin to repeat themselves. */
  repeat(): void {
    for (const received of this.#received.values()) received.again = 0;
  }

  /** A node begins to tell, or begins again. */
  begin(nodeId: string): void {
    for (const received of this.#of(nodeId)) received.again = 0;
  }

  /** Whether a line is new; it counts as heard from now on. */
  take({ context, stream, timestamp }: LogMessage, nowMs: number): boolean {
    const { taskId, nodeId } = context;
    const timeMs = millisOf(timestamp);
    const key = `${taskId} ${stream}`;
    const received = this.#received.get(key);
    if (received === undefined) {
      const first = { nodeId, lastMs: timeMs, count: 1, again: undefined, cameAtMs: nowMs };
      this.#received.set(key, first);
      return true;
    }
    received.cameAtMs = nowMs;
    if (received.again !== undefined) {
      if (timeMs < received.lastMs) return false;
      if (timeMs === received.lastMs && received.again < received.count) {
        received.again += 1;
        return false;
      }
      received.again = undefined;
    }
    received.count = timeMs === received.lastMs ? received.count + 1 : 1;
    received.lastMs = timeMs;
    return true;
  }

  /** What to ask for to miss nothing of a node, or of all; undefined when nothing was heard yet. */
  rest(
    options: LogSubscriptionOptions | undefined,
    nodeId?: string,
  ): LogSubscriptionOptions | undefined {
    const all = this.#of(nodeId);
    if (all.length === 0) return undefined;
    const newestMs = Math.max(...all.map(({ cameAtMs }) => cameAtMs));
    // One that has just sent lines of long ago tells its past, and is not through with it.
    const current = all.filter(({ cameAtMs }) => cameAtMs >= newestMs - OVERLAP_MS);
    const sinceMs = Math.min(
      ...current.map(({ lastMs }) => lastMs - 1),
      Math.max(...all.map(({ lastMs }) => lastMs)) - OVERLAP_MS,
    );
    const since = timestampOf(Math.max(0, sinceMs, millisOf(options?.since)));
    return { streams: [], follow: true, ...options, tail: 0, since };
  }

  #of(nodeId: string | undefined): readonly Received[] {
    const all = [...this.#received.values()];
    return nodeId === undefined ? all : all.filter((received) => received.nodeId === nodeId);
  }
}
