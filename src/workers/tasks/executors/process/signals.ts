/** Signals processes and process groups that may have exited. */
import { constants } from 'node:os';
import { FatalError } from '../../../../shared/host/tasks/errors.ts';

/** A negative PID means a process group. Returns false if the target does not exist. */
export function signal(pid: number, name: number | NodeJS.Signals): boolean {
  try {
    process.kill(pid, name);
    return true;
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ESRCH') return false;
    throw error;
  }
}

/** Parses a stop signal: `SIGUSR1`, `USR1` or `10`. Default: SIGTERM. */
export function stopSignal(text: string): number {
  if (text === '') return constants.signals.SIGTERM;
  const name = text.toUpperCase().replace(/^(?!SIG)/, 'SIG');
  const found = Object.entries(constants.signals).find(
    ([each, number]) => each === name || String(number) === text,
  );
  if (found === undefined) throw new FatalError(`unknown stop signal: ${text}`);
  return found[1];
}
