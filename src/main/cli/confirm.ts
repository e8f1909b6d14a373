/** Confirmation before a command that gives up or deletes data. */
import { Flags } from '@oclif/core';
import { CommandError, ExitCode } from './command-error.ts';
import { ask } from './terminal.ts';

export const yesFlag = {
  yes: Flags.boolean({ char: 'y', description: 'Do not ask for confirmation', default: false }),
};

/**
 * @param consequence what the command will do, in complete sentences
 * @throws CommandError unless --yes was given or the user answers yes on a terminal
 */
export async function confirm(
  { yes }: { readonly yes: boolean },
  consequence: string,
): Promise<void> {
  if (yes) return;
  if (!process.stdin.isTTY || !process.stderr.isTTY) {
    throw new CommandError(
      `cannot ask for confirmation without a terminal. ${consequence} Add --yes to continue`,
      ExitCode.USAGE,
    );
  }
  const answer = await ask(`${consequence}\nContinue? [y/N] `);
  if (!/^y(?:es)?$/i.test(answer.trim())) {
    throw new CommandError('cancelled; nothing was changed');
  }
}
