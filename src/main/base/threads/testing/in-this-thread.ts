/** Runs a thread's real entry and lane in the calling thread. Starting a thread costs more than most tests of its owner. */
import assert from 'node:assert/strict';
import type { ThreadStart } from '../../../../shared/lanes/serve.ts';
import type { ThreadPoolOptions, Threads } from '../thread-options.ts';
import { ThreadPool } from '../thread-pool.ts';
import { type Ending, SharedThread, Thread } from '../thread.ts';

class ThisThread extends Thread {
  override async run(entry: URL, start: ThreadStart<unknown>): Promise<Ending> {
    // Unlike a thread, a lane does not keep the process alive.
    using _ = setInterval(() => undefined, 60_000);
    const module: { run: (start: ThreadStart<unknown>) => unknown } = await import(entry.href);
    const value = await module.run(start);
    return { reason: 'its entry function returned', cause: undefined, returned: { value } };
  }

  override leave(): Promise<void> {
    return Promise.resolve();
  }

  override terminate(): Promise<void> {
    assert.fail('a test that kills a thread needs a real one');
  }
}

class Shared extends SharedThread {
  override get(): Thread {
    return new ThisThread(undefined);
  }
}

/** For entries that can share a thread. */
export const inThisThread = <Out, In>(options: ThreadPoolOptions<Out, In>): Threads<Out> =>
  new ThreadPool({ ...options, shared: () => new Shared() });
