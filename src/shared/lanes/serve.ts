/**
 * The thread's side of a lane, used by `src/workers/<pool>/entry.ts`.
 *
 * An entry exports `run`, which Piscina calls once; the thread lives as long as that call. A thread
 * that only computes sleeps in `Atomics.wait`:
 *
 * ```ts
 * export function run(start: ThreadStart): void {
 *   const placement = new Placement();
 *   serveBlocking<ToPlacement, FromPlacement>(start, {
 *     nowMs: () => Date.now(),
 *     handle: (messages, lane, nowMs) => placement.step(messages, lane, nowMs),
 *   });
 * }
 * ```
 *
 * A thread that does I/O uses `serveAsync` and keeps its event loop. An entry whose thread may be
 * shared uses `serveComputing`. All return when the main thread has ended the lane and all responses
 * are sent. An exception ends the thread, and the main thread starts another.
 */
import { Lane } from './lane.ts';
import type { LaneMemory } from './lane-memory.ts';
import { listen, type Handle } from './listen.ts';

/** What a thread is started with. */
export type ThreadStart<Data = undefined, Handover = unknown> = {
  readonly lane: LaneMemory;
  /** The thread's index in its pool, from 0. */
  readonly index: number;
  /** From 1, incremented at each restart or move. */
  readonly generation: number;
  /** The pool owner's data, as a structured clone. */
  readonly data: Data;
  /** Whether the thread may serve another lane too. */
  readonly isShared: boolean;
  /** After a move, what `run` returned in the previous thread. */
  readonly handover: Handover | undefined;
};

export type BlockingThread<In, Out> = {
  readonly nowMs: () => number;
  /**
   * Handles received messages (possibly none, at its deadline) and sends responses on the lane.
   *
   * @returns the `nowMs` time at which to call again even without messages; undefined for never
   */
  readonly handle: (
    messages: readonly In[],
    lane: Pick<Lane<Out, In>, 'send'>,
    nowMs: number,
  ) => number | undefined;
};

/** Serves a lane from a thread that only computes; blocks until the main thread ends the lane. */
export function serveBlocking<In, Out>(
  start: Pick<ThreadStart, 'lane'>,
  engine: BlockingThread<In, Out>,
): void {
  const lane = new Lane<Out, In>({ memory: start.lane, end: 'thread', blocking: true });
  let deadlineMs: number | undefined;
  for (;;) {
    const messages = lane.take();
    const nowMs = engine.nowMs();
    if (messages.length > 0 || (deadlineMs !== undefined && nowMs >= deadlineMs)) {
      deadlineMs = engine.handle(messages, lane, nowMs);
      lane.flushBlocking();
    } else if (lane.drained) {
      break;
    } else {
      lane.sleep(deadlineMs === undefined ? Infinity : deadlineMs - nowMs);
    }
  }
  lane.end();
  lane.flushBlocking();
}

/** Like `serveBlocking`, but in a shared thread it waits in the event loop, which serves the other lane meanwhile. */
export async function serveComputing<In, Out>(
  start: Pick<ThreadStart, 'lane' | 'isShared'>,
  engine: BlockingThread<In, Out>,
): Promise<void> {
  if (!start.isShared) return serveBlocking(start, engine);
  await serveAsync<In, Out>(start, (lane) => {
    let timer: Disposable | undefined;
    const handle = async (messages: readonly In[]): Promise<void> => {
      stop();
      const deadlineMs = engine.handle(messages, lane, engine.nowMs());
      if (deadlineMs !== undefined) wakeIn(deadlineMs - engine.nowMs());
      await lane.ready();
    };
    const wakeIn = (delayMs: number): void => {
      const wake = async (): Promise<void> => {
        await lane.ready();
        if (timer === own) await handle([]);
      };
      // A rejection is not handled, and so ends the thread like any exception of the engine.
      const own =
        delayMs > 0 ? setTimeout(() => void wake(), delayMs) : setImmediate(() => void wake());
      timer = own;
    };
    const stop = (): void => {
      timer?.[Symbol.dispose]();
      timer = undefined;
    };
    return { handle, stop };
  });
}

export type AsyncThread<In> = {
  readonly handle: Handle<In>;
  /** Called when the main thread has ended the lane and all its messages were handled. */
  readonly stop: () => void | Promise<void>;
};

/**
 * Serves a lane from a thread that does I/O.
 *
 * @param open creates the handler, given the lane to send on
 * @returns resolves when the lane has ended, after `stop`
 */
export async function serveAsync<In, Out>(
  start: Pick<ThreadStart, 'lane'>,
  open: (lane: Lane<Out, In>) => AsyncThread<In>,
): Promise<void> {
  const lane = new Lane<Out, In>({ memory: start.lane, end: 'thread' });
  const engine = open(lane);
  try {
    await listen(lane, engine.handle).drained;
    await engine.stop();
    await lane.finish();
  } catch (error) {
    lane.drop();
    throw error;
  }
}
