/** How a `service` command gets consent to a dangerous change (CHG21). */
import type { Review } from '../../../shared/client/service-writes.ts';
import { warningsAmong } from '../../../shared/client/consequences/check.ts';
import { textsNeedingConsent } from '../../../shared/client/consequences/consent.ts';
import { CommandError } from '../command-error.ts';
import { confirm, needsYes } from '../confirm.ts';
import { linesOnceOn, warningsOf } from '../present/plan.ts';
import type { Terminal } from '../terminal/terminal.ts';

/**
 * Prints the warnings, and asks about the dangers. A write that is retried repeats neither.
 *
 * @param action such as `update service web`
 */
export function reviewOn(
  terminal: Terminal,
  flags: { readonly yes: boolean },
  action: string,
): Review {
  const warnOnce = linesOnceOn(terminal);
  const accepted = new Set<string>();
  return async (found) => {
    warnOnce(warningsOf(warningsAmong(found)));
    const texts = textsNeedingConsent(found.filter(({ dangerous }) => dangerous));
    if (texts.every((text) => accepted.has(text))) return;
    if (needsYes(flags)) {
      throw new CommandError(
        `cannot ${action}: it is a dangerous change, and there is no terminal to ask. To apply it, run the command with --yes`,
      );
    }
    await confirm(flags, 'This is a dangerous change.');
    for (const text of texts) accepted.add(text);
  };
}
