/** What the commands of `skein env` share: their stack, and storing values. */
import { getVariables, setVariables } from '../../../shared/client/variables.ts';
import { patternOf, stackOrPatternProblem } from '../../../shared/model/previews.ts';
import { type Definition, isSameDefinition } from '../../../shared/model/variables.ts';
import { ofStack } from '../../../shared/stack/labels.ts';
import { afterStoring } from '../../../shared/stack/variable-references.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { confirm } from '../confirm.ts';
import { withCluster } from '../connection.ts';
import { stackFlag } from '../flags/arguments.ts';
import { localAuthor } from '../local-author.ts';
import { namesText } from '../present/plan.ts';
import { type ProjectFlags, projectFlags } from '../project.ts';
import { ProjectCommand, type StackSelection } from './project-command.ts';

export const variablesFlags = { ...projectFlags, stack: stackFlag };

export const variablesText = (count: number): string =>
  count === 1 ? '1 variable' : `${count} variables`;

/** A sentence about the variables whose values change through their references; empty if there are none. */
export function followersText(before: readonly Definition[], after: readonly Definition[]): string {
  const old = new Map(before.map((each) => [each.name, each]));
  const names = after
    .filter(
      (each) =>
        isSameDefinition(each, old.get(each.name)) && each.value !== old.get(each.name)?.value,
    )
    .map(({ name }) => name);
  return names.length === 0 ? '' : `Through references, this also changes ${namesText(names)}. `;
}

export abstract class VariablesCommand extends ProjectCommand {
  /** The cluster is the one to which these files would deploy the stack. */
  protected async selectVariables(
    flags: ProjectFlags & { readonly stack?: string | undefined },
  ): Promise<StackSelection> {
    const selection = await this.selectStack(flags, flags.stack, true);
    const problem = stackOrPatternProblem(selection.stack);
    if (problem !== undefined) throw new CommandError(problem, ExitCode.USAGE);
    if (selection.isUnlisted === true)
      this.terminal.err(`Warning: x-skein.stacks does not list stack ${selection.stack}\n`);
    return selection;
  }

  /**
   * Asks before it replaces a value. Only the changed names are sent, so that others may change the rest meanwhile.
   *
   * @returns the names of the stack's other variables
   */
  protected store(
    { stack, socket, project, isUnlisted, isPreview }: StackSelection,
    definitions: readonly Definition[],
    flags: { readonly yes: boolean },
  ): Promise<readonly string[]> {
    return withCluster(socket, async (cluster) => {
      const before = await getVariables(cluster, stack);
      const isNew = (isUnlisted === true || isPreview === true) && before.length === 0;
      if (isNew && ofStack(stack, (await cluster.control.ListServices({})).services).length === 0) {
        const cause = isPreview
          ? `a preview has those of its pattern. Use --stack '${patternOf(stack)}'`
          : 'neither x-skein.stacks nor the cluster has it. Correct the name, or add it to the list';
        throw new CommandError(
          `cannot store variables for stack ${stack}: ${cause}`,
          ExitCode.USAGE,
        );
      }
      const stored = new Map(before.map((each) => [each.name, each]));
      const given = new Set(definitions.map(({ name }) => name));
      const others = before.filter(({ name }) => !given.has(name));
      const kept = others.map(({ name }) => name);
      const variables = definitions.filter(
        (each) => !isSameDefinition(each, stored.get(each.name)),
      );
      if (variables.length === 0) {
        this.print(`Stack ${stack} already has these values; nothing to change`);
        return kept;
      }
      const followers = followersText(before, afterStoring(stack, [...others, ...definitions]));
      const names = variables.map(({ name }) => name);
      const replaces = names.filter((name) => stored.has(name));
      if (replaces.length > 0) {
        const consequence = `This replaces ${replaces.join(', ')} of stack ${stack}. ${followers}The cluster keeps no earlier values.`;
        await confirm(flags, consequence);
      }
      await setVariables(cluster, { stack, variables, replaces, author: localAuthor() });
      this.print(`Stored ${variablesText(names.length)} for stack ${stack}: ${names.join(', ')}`);
      const next =
        project?.usesStoredVariables === false
          ? 'Deploys use stored variables once the Compose file has "x-skein: { variables: cluster }".'
          : 'The next deploy applies the change.';
      this.terminal.err(
        `${followers}${next} A new value is in no backup until the cluster's next one.\n`,
      );
      return kept;
    });
  }
}
