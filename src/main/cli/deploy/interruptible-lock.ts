/** A stack's lock for a command that Ctrl-C ends cleanly as long as it has changed nothing. */
import { withStackLock } from '../../../shared/client/deploy/apply/lock.ts';
import { ClientError } from '../../../shared/client/errors.ts';

export const withInterruptibleLock: typeof withStackLock = async (cluster, options, work) => {
  const interrupted = new AbortController();
  const text = `the ${options.action} was interrupted; nothing was changed`;
  const onInterrupt = (): void => interrupted.abort(new ClientError('interrupted', text));
  const stopListening = (): void => void process.off('SIGINT', onInterrupt);
  // A second Ctrl-C ends the process at once.
  process.once('SIGINT', onInterrupt);
  try {
    const { signal } = interrupted;
    return await withStackLock(cluster, { ...options, signal, onFirstChange: stopListening }, work);
  } finally {
    stopListening();
  }
};
