/** The placement thread's entry point. */
import { flushCompileCache } from 'node:module';
import { nameThread } from '../../shared/host/thread-name.ts';
import type { FromPlacement, ToPlacement } from '../../shared/lanes/placement.ts';
import { serveComputing, type ThreadStart } from '../../shared/lanes/serve.ts';
import { Turns } from './turns.ts';

/**
 * Handles the main thread's messages until it closes the channel. The messages are this thread's
 * only source of state.
 */
export async function run(start: ThreadStart): Promise<void> {
  nameThread('placement');
  flushCompileCache(); // Write the compile cache now, because a killed thread would not.
  const turns = new Turns();
  await serveComputing<ToPlacement, FromPlacement>(start, {
    nowMs: () => Date.now(),
    handle: (messages, lane, nowMs) => turns.handle(messages, lane, nowMs),
  });
}
