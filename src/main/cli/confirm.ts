/** Confirmation before a command that gives up or deletes data. */
import { createInterface } from 'node:readline/promises';
import { Flags } from '@oclif/core';
import { CommandError, ExitCode } from './command-error.ts';
import { harmless } from './log-lines.ts';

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
  using lines = createInterface({ input: process.stdin, output: process.stderr });
  // Ctrl-C and Ctrl-D close the interface, which is a no.
  const closed = new Promise<string>((resolve) => void lines.once('close', () => resolve('')));
  const asked = lines.question(`${harmless(consequence)}\nContinue? [y/N] `).catch(() => '');
  if (!/^y(?:es)?$/i.test((await Promise.race([asked, closed])).trim())) {
    throw new CommandError('cancelled; nothing was changed');
  }
}
