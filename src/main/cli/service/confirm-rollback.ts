/** The user does not see a service's previous spec, so its rollback asks about dangers as a stack's does (CHG21). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { checkChange, textsOf } from '../../../shared/client/consequences/check.ts';
import { CommandError } from '../command-error.ts';
import { confirm, needsYes } from '../confirm.ts';
import { warningsOf } from '../present/plan.ts';

/** @param warn prints each line once, since the rollback repeats the warnings @throws CommandError without consent */
export async function confirmRollback(
  cluster: Cluster,
  service: string,
  flags: { readonly yes: boolean },
  warn: (lines: string) => void,
): Promise<void> {
  const found = await checkChange(cluster, { actions: [{ service, verb: 'rollback' }] });
  const dangers = found.filter(({ dangerous, code }) => dangerous && code !== 'started');
  // The rollback itself reports a refusal, which no answer would lift.
  if (dangers.length === 0 || textsOf(found, 'refusal').length > 0) return;
  warn(warningsOf(dangers.map(({ text }) => text)));
  if (needsYes(flags)) {
    throw new CommandError(
      'cannot roll back the service: it is a dangerous change, and there is no terminal to ask; nothing was changed. To apply it, run the command with --yes',
    );
  }
  await confirm(flags, 'The rollback is a dangerous change.');
}
