/** The allocator thread's entry point. */
import { flushCompileCache } from 'node:module';
import { nameThread } from '../../shared/host/thread-name.ts';
import type { FromAllocator, ToAllocator } from '../../shared/lanes/allocation.ts';
import { serveComputing, type ThreadStart } from '../../shared/lanes/serve.ts';
import { Allocator, type Cursors } from './core/allocator.ts';

/** Serves one lane until the main thread ends it. All stored state arrives over the lane. */
export async function run(start: ThreadStart<undefined, Cursors>): Promise<Cursors> {
  if (!start.isShared) nameThread('allocator');
  flushCompileCache(); // a killed thread would not write its cache
  const allocator = new Allocator(start.handover);
  await serveComputing<ToAllocator, FromAllocator>(start, {
    // The allocator has no timers: it runs only when messages arrive.
    nowMs: () => 0,
    handle: (messages, lane) => {
      for (const answer of allocator.step(messages)) lane.send(answer);
      return undefined;
    },
  });
  return allocator.cursors();
}
