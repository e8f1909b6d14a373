/** Restarts a thread of the traffic process that hangs (TRF6). It counts checks, so a frozen process loses no thread. */
import type { Log } from '../../log.ts';
import type { TrafficThreads } from './threads.ts';

export const THREAD_WATCH = { periodMs: 5000, restartAfter: 12, exitAfter: 18 } as const;

export function watchThread(
  threads: Pick<TrafficThreads, 'ping' | 'kill'>,
  thread: 'mesh' | 'edge',
  log: Log,
): Disposable {
  let unanswered = 0;
  return setInterval(() => {
    if (unanswered === 0) void threads.ping(thread).then(() => (unanswered = 0));
    if (unanswered === THREAD_WATCH.restartAfter) {
      log.error({ thread }, 'a thread of the traffic process does not respond; restarting it');
      void threads.kill(thread);
    }
    // A thread cannot be terminated in a system call.
    if (unanswered === THREAD_WATCH.exitAfter) process.kill(process.pid, 'SIGKILL');
    unanswered += 1;
  }, THREAD_WATCH.periodMs);
}
