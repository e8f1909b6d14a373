/** Confirmation before a command that gives up or deletes data, or makes a dangerous change. */
import { Flags } from '@oclif/core';
import type { Plan } from '../../shared/client/deploy/steps.ts';
import { dangerTexts } from '../../shared/client/deploy/warnings/warnings.ts';
import { CommandError, ExitCode } from './command-error.ts';
import { warningsOf } from './present/plan.ts';
import { ask, type Terminal } from './terminal/terminal.ts';

export const yesFlag = {
  yes: Flags.boolean({ char: 'y', description: 'Do not ask for confirmation', default: false }),
};

export const refuseDangerousFlag = {
  'refuse-dangerous': Flags.boolean({
    description:
      'Fail before any change if the plan has a dangerous change, such as a route that loses its password',
  }),
};

export type DangerFlags = { readonly yes?: boolean; readonly 'refuse-dangerous'?: boolean };

export const canAsk = (): boolean => process.stdin.isTTY && process.stderr.isTTY;

async function requireYes(
  lead: string,
  signal?: AbortSignal,
  outcome = 'nothing was changed',
): Promise<void> {
  if (!/^y(?:es)?$/i.test((await ask(`${lead}Continue? [y/N] `, signal)).trim()))
    throw new CommandError(`cancelled; ${outcome}`);
}

/**
 * @param consequence what the command will do, in complete sentences
 * @param outcome what a refusal leaves, if the command has already changed something
 * @throws CommandError unless --yes was given or the user answers yes on a terminal
 */
export async function confirm(
  { yes }: { readonly yes: boolean },
  consequence: string,
  outcome?: string,
): Promise<void> {
  if (yes) return;
  if (!canAsk()) {
    throw new CommandError(
      `cannot ask for confirmation without a terminal. ${consequence} Add --yes to continue`,
      ExitCode.USAGE,
    );
  }
  await requireYes(`${consequence}\n`, undefined, outcome);
}

/** Prints the plan's dangers. @throws CommandError if there is one and the flags refuse it */
export function reportDangers(plan: Plan, flags: DangerFlags, terminal: Terminal): void {
  const texts = dangerTexts(plan);
  terminal.err(warningsOf(texts));
  if (texts.length === 0 || flags['refuse-dangerous'] !== true) return;
  const count = texts.length === 1 ? 'a dangerous change' : `${texts.length} dangerous changes`;
  throw new CommandError(
    `cannot apply the plan: it has ${count}; nothing was changed. If that is intended, run the command without --refuse-dangerous`,
  );
}

/** Also asks, but only on a terminal: scripts continue (CHG21). @throws CommandError unless the answer is yes */
export async function confirmDangers(
  plan: Plan,
  flags: DangerFlags,
  terminal: Terminal,
  signal: AbortSignal,
): Promise<void> {
  reportDangers(plan, flags, terminal);
  if (plan.dangers !== undefined) await askOnTerminal(flags, '', signal);
}

/** Scripts continue. @throws CommandError unless the answer is yes */
export async function askOnTerminal(
  { yes }: DangerFlags,
  lead: string,
  signal: AbortSignal,
): Promise<void> {
  if (yes !== true && canAsk()) await requireYes(lead, signal);
}
