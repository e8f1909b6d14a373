/** What `exec`, `cp` and `port-forward` have in common. */
import { Flags } from '@oclif/core';
import { CommandError } from '../command-error.ts';
import { DialError } from '../../../shared/rpc/errors.ts';

export const TARGET_HELP =
  'TARGET is a service, a slot such as web.2, or a task ID. Of a service, the running task with the ' +
  'lowest slot is used. The task may be on any Skein node.';

export const textOrJson = Flags.option({
  description: 'Output format; json prints one object per line',
  options: ['text', 'json'] as const,
  default: 'text' as const,
})();

/** Runs `work`, and puts `cannot ACTION:` before the message of its failure. */
export async function attempt<T>(action: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof Error) || error instanceof CommandError) throw error;
    // `withCluster` recognizes this one, and adds how to start a manager.
    if (error instanceof DialError) throw error;
    throw new CommandError(`cannot ${action}: ${error.message}`);
  }
}
