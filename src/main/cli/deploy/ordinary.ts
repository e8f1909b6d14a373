/** A deploy of a preview's name under an exact entry of `x-skein.stacks`, which makes it an ordinary stack. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { resuming } from '../../../shared/client/deploy/apply/resume.ts';
import { hasPreview } from '../../../shared/client/previews.ts';
import { getVariables, setVariables } from '../../../shared/client/variables.ts';
import { patternOf } from '../../../shared/model/previews.ts';
import { CommandError } from '../command-error.ts';
import { confirm, type DangerFlags } from '../confirm.ts';
import { localAuthor } from '../local-author.ts';
import type { Terminal } from '../terminal/terminal.ts';

/**
 * The stack keeps its data, and a database accepts only its old password, so the stack gets a copy of the variables.
 *
 * @throws CommandError if the stack is a preview, and there is no consent
 */
export async function makeOrdinary(
  cluster: Cluster,
  stack: string,
  flags: DangerFlags & { readonly 'dry-run': boolean },
  terminal: Terminal,
): Promise<void> {
  if (!(await resuming(cluster, () => hasPreview(cluster, stack), { isFirstCall: true }))) return;
  const consequence =
    `Stack ${stack} is a preview of ${patternOf(stack)}, but x-skein.stacks lists it by name. The deploy first makes it an ordinary stack, which needs an admin. ` +
    "It keeps its data and the pattern's variables, and sends alerts. The pattern's keys can no longer deploy or remove it.";
  if (flags['refuse-dangerous'] === true)
    throw new CommandError(`cannot deploy stack ${stack} with --refuse-dangerous. ${consequence}`);
  if (flags['dry-run']) return terminal.err(`Warning: ${consequence}\n`);
  await confirm({ yes: flags.yes === true }, consequence);
  const variables = await getVariables(cluster, stack);
  await cluster.previews.MakeOrdinary({ stack });
  terminal.err(`Stack ${stack} is no longer a preview\n`);
  if (variables.length > 0)
    await setVariables(cluster, { stack, variables, replaces: [], author: localAuthor() });
}
