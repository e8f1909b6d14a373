/** Confirmation before a command that gives up or deletes data, or makes a dangerous change. */
import { Flags } from '@oclif/core';
import { textsNeedingConsent } from '../../shared/client/consequences/consent.ts';
import type { Plan } from '../../shared/client/deploy/steps.ts';
import { dangerTexts } from '../../shared/client/deploy/warnings/warnings.ts';
import { CommandError, ExitCode } from './command-error.ts';
import { namesText, warningsOf } from './present/plan.ts';
import { ask, type Terminal } from './terminal/terminal.ts';

export const yesFlag = {
  yes: Flags.boolean({ char: 'y', description: 'Do not ask for confirmation', default: false }),
};

export const refuseDangerousFlag = {
  'refuse-dangerous': Flags.boolean({
    description:
      'Fail before any change if the plan has any dangerous change, also in a terminal or a dry run',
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

const countText = ({ length }: readonly unknown[]): string =>
  length === 1 ? 'a dangerous change' : `${length} dangerous changes`;

/** `stack diff` and `run` have no --yes. */
const withYesText = ({ yes }: DangerFlags): string =>
  `run ${yes === undefined ? '"skein deploy"' : 'the command'} with --yes`;

/** Prints the plan's dangers. @throws CommandError if there is one and the flags refuse it */
export function reportDangers(plan: Plan, flags: DangerFlags, terminal: Terminal): void {
  const texts = dangerTexts(plan);
  terminal.err(warningsOf(texts));
  if (texts.length === 0 || flags['refuse-dangerous'] !== true) return;
  throw new CommandError(
    `cannot apply the plan: it has ${countText(texts)}; nothing was changed. If that is intended, ${withYesText(flags)} instead of --refuse-dangerous`,
  );
}

/** Whether a script runs the command, and no flag decides about its dangers. */
export const needsYes = (flags: DangerFlags): boolean =>
  !canAsk() && flags.yes !== true && flags['refuse-dangerous'] !== true;

/** @throws CommandError with the dangers that need --yes */
export function refuseScript(plan: Plan, flags: DangerFlags): void {
  const { dangers = [] } = plan;
  const refused = textsNeedingConsent(dangers);
  if (refused.length === 0 || !needsYes(flags)) return;
  const stopped = dangers.flatMap(({ code, service }) => (code === 'started' ? service : []));
  const outcome = stopped.length === 0 ? '' : `. Still stopped: ${namesText(stopped)}`;
  throw new CommandError([
    `cannot apply the plan: it has ${countText(refused)}, and there is no terminal to ask; nothing was changed${outcome}`,
    ...refused.map((text) => `  ${text}`),
    `To apply ${refused.length === 1 ? 'it' : 'them'}, ${withYesText(flags)}`,
  ]);
}

/** @throws CommandError if the plan has a danger, unless --yes was given or the user answers yes */
export async function confirmDangers(
  plan: Plan,
  flags: DangerFlags,
  terminal: Terminal,
  signal: AbortSignal,
): Promise<void> {
  refuseScript(plan, flags);
  reportDangers(plan, flags, terminal);
  if (dangerTexts(plan).length > 0) await askOnTerminal(flags, '', signal);
}

/** Scripts continue. @throws CommandError unless the answer is yes */
export async function askOnTerminal(
  { yes }: DangerFlags,
  lead: string,
  signal: AbortSignal,
): Promise<void> {
  if (yes !== true && canAsk()) await requireYes(lead, signal);
}
