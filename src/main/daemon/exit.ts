/**
 * Makes sure that a daemon's process ends (NODE42). It uses signals, because an ordinary exit waits for a thread that
 * hangs in a system call. Neither timer keeps the process alive.
 */
import type { Log } from '../log.ts';

/** Call when the node has stopped, or could not start. systemd restarts a service after SIGKILL, but not after SIGTERM. */
export function endIfLingering(timeoutMs: number, log: Log): void {
  setTimeout(() => {
    const open = process.getActiveResourcesInfo();
    log.warn({ open }, 'this node has stopped, but its process has not exited; ending it');
    process.removeAllListeners('SIGTERM');
    process.kill(process.pid, process.exitCode === 0 ? 'SIGTERM' : 'SIGKILL');
  }, timeoutMs).unref();
}

/** Call when a stop begins. */
export function killAfter(timeoutMs: number, log: Log): void {
  setTimeout(() => {
    log.error({ timeoutMs }, 'cannot stop this node in time; killing its process');
    process.kill(process.pid, 'SIGKILL');
  }, timeoutMs).unref();
}
