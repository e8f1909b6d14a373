/** Continues a deploy or a removal after a leader change or a manager's restart. */
import { backoffMs } from '../../../kit/backoff.ts';
import { DialError } from '../../../rpc/errors.ts';
import type { Cluster } from '../../cluster.ts';
import { ClientError } from '../../errors.ts';
import { isGone, Outage } from '../../outage.ts';

const RETRY = { firstMs: 20, maxMs: 2000 };

export type ResumeOptions = {
  /** Receives a line for the user when the command has to wait. */
  readonly onNote?: ((text: string) => void) | undefined;
  /** No manager has answered yet, so a failure to connect is a wrong address rather than a restart. */
  readonly isFirstCall?: boolean;
};

/**
 * Repeats `work` while it fails because no leader answers. Its last call may or may not have taken effect.
 *
 * @throws ClientError `unavailable` after a minute
 */
export async function resuming<T>(
  { clock }: Pick<Cluster, 'clock'>,
  work: (isRetry: boolean) => Promise<T>,
  { onNote, isFirstCall = false }: ResumeOptions = {},
): Promise<T> {
  const outage = new Outage(clock.nowMs, {
    lasts: (why) => onNote?.(`Waiting for the managers: ${why}`),
    givenUp: (why, seconds) =>
      `no leader has responded for ${seconds} s; run the command again to do the rest: ${why}`,
  });
  for (let retries = 0; ; retries += 1) {
    try {
      return await work(retries > 0);
    } catch (error) {
      const cause = error instanceof ClientError ? error.cause : error;
      if (!isGone(cause) || (isFirstCall && retries === 0 && cause instanceof DialError))
        throw error;
      outage.goesOn(cause);
      await clock.sleep(backoffMs(RETRY, retries));
    }
  }
}
