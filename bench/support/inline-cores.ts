/**
 * Runs placement and the allocator on the manager's main thread, to measure what their threads gain. Loaded before a
 * real `skein manager`, this module takes the place of `thread-sharing.ts`. Messages are not encoded.
 */
import { registerHooks } from 'node:module';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ThreadPoolOptions, Threads } from '../../src/main/base/threads/thread-options.ts';
import type { Controller, Reconciliation } from '../../src/main/cluster/store/controller.ts';
import type { FromAllocator, ToAllocator } from '../../src/shared/lanes/allocation.ts';
import type { FromPlacement, ToPlacement } from '../../src/shared/lanes/placement.ts';
import { Allocator } from '../../src/workers/allocator/core/allocator.ts';
import { Turns } from '../../src/workers/placement/turns.ts';

/**
 * A thread's logic: it appends its replies to `answers`, and returns when to be called again even
 * without messages.
 */
type Core<Out, In> = (messages: readonly Out[], answers: In[]) => number | undefined;

const IDENTITY = { index: 0, generation: 1 } as const;

function inline<Out, In>(options: ThreadPoolOptions<Out, In>, core: Core<Out, In>): Threads<Out> {
  const queue: Out[] = [];
  let [isRunning, isStopped] = [false, false];
  let timer: NodeJS.Timeout | undefined;

  async function step(): Promise<void> {
    const answers: In[] = [];
    const againMs = core(queue.splice(0), answers);
    clearTimeout(timer);
    if (againMs !== undefined) timer = setTimeout(() => void run(), againMs - Date.now());
    if (answers.length === 0) return;
    for (const piece of options.cut?.(answers) ?? [answers]) {
      await options.onMessages(piece, lane, IDENTITY);
      await nextTurn();
    }
  }

  async function run(): Promise<void> {
    if (isRunning) return;
    isRunning = true;
    await nextTurn();
    if (!isStopped) await step();
    isRunning = false;
    if (queue.length > 0 && !isStopped) void run();
  }

  function send(message: Out): boolean {
    queue.push(message);
    void run();
    return true;
  }

  function stop(): Promise<void> {
    isStopped = true;
    clearTimeout(timer);
    return Promise.resolve();
  }

  const lane = { send, full: false, dropped: false, ready: () => Promise.resolve() };
  return {
    start: () => Promise.resolve(options.onStart(lane, IDENTITY)),
    stop,
    kill: stop,
    lane: () => lane,
    stats: () => [{ ...IDENTITY, restarts: 0, running: true, isShared: false, lane: undefined }],
  };
}

export class ThreadSharing implements Controller {
  readonly name = 'thread sharing';

  readonly openPlacement = (options: ThreadPoolOptions<ToPlacement, FromPlacement>) => {
    const turns = new Turns();
    return inline(options, (messages, answers) =>
      turns.handle(messages, { send: (answer) => answers.push(answer) > 0 }, Date.now()),
    );
  };

  readonly openAllocator = (options: ThreadPoolOptions<ToAllocator, FromAllocator>) => {
    const allocator = new Allocator(undefined);
    return inline(options, (messages, answers) => void answers.push(...allocator.step(messages)));
  };

  onChanges(): void {
    // Nothing to do, since placement and the allocator have no threads here.
  }

  // oxlint-disable-next-line require-yield -- it writes nothing
  *reconcile(): Reconciliation {
    return undefined;
  }
}

registerHooks({
  resolve: (name, context, next) =>
    next(name === './thread-sharing.ts' ? import.meta.url : name, context),
});
