/** Commands that take their stack from the Compose files of the current directory, or have flags that name other files. */
import { isPattern } from '../../../shared/model/previews.ts';
import type { ProjectSummary } from '../../../shared/stack/compose/compose-file.ts';
import { ClientCommand } from './client-command.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { type Clients, withCluster } from '../connection.ts';
import { nameStack } from '../named-stack.ts';
import { type ProjectFlags, stackOfShell } from '../project.ts';
import { isExplicit, requireChoice, Summaries } from '../project-summaries.ts';
import type { Selection } from '../remote/selection.ts';
import { ShortNames, type Word } from '../short-names.ts';

export type StackSelection = {
  readonly stack: string;
  readonly socket: string;
  /** Absent without Compose files, or if the command has not read them. */
  readonly project?: ProjectSummary | undefined;
  /** Whether the files have `x-skein.stacks`, and it lacks this stack. */
  readonly isUnlisted?: boolean;
  /** Whether only a pattern lists it. */
  readonly isPreview?: boolean;
};

export abstract class ProjectCommand extends ClientCommand {
  protected override readonly scope: 'cluster' | 'later' = 'later';

  /** The named stack, or that of the Compose files. Their `x-skein.context` applies only to their own stack, unless `isAnyOwn`. */
  protected async selectStack(
    flags: ProjectFlags,
    name: string | undefined,
    isAnyOwn = flags['compose-file'] !== undefined,
  ): Promise<StackSelection> {
    const summaries = await Summaries.open(
      this.withChoice(flags),
      this.terminal,
      name === undefined,
    );
    const project = await summaries.of(name);
    if (name === undefined && project !== undefined)
      await requireChoice(project.stack, flags, this.terminal);
    const stack = name ?? project?.stack;
    if (stack === undefined) {
      throw new CommandError(
        "cannot find compose.yaml in the current directory; give the stack's name",
        ExitCode.USAGE,
      );
    }
    nameStack(stack);
    const { list } = summaries;
    const isUnlisted = list?.has(stack) === false;
    const isOwn = (isUnlisted ? stack === list.chosen : stack === project?.stack) || isAnyOwn;
    const ofShell = isUnlisted && !isExplicit(flags) ? stackOfShell() : undefined;
    const own = isOwn ? project : undefined;
    const { context } = (ofShell === undefined ? own : await summaries.of(ofShell)) ?? {};
    const { socket } = await this.selectCluster(context);
    const isPreview = !isPattern(stack) && list?.isPreview(stack) === true;
    return { stack, project, isUnlisted, isPreview, socket };
  }

  /** Like `selectStack`, but with a name alone only `x-skein.stacks` can select another cluster. */
  protected async selectListedStack(
    flags: ProjectFlags,
    name: string | undefined,
  ): Promise<StackSelection> {
    if (name === undefined || flags['compose-file'] !== undefined)
      return this.selectStack(flags, name);
    const short = await ShortNames.among([], this.withChoice(flags), this.terminal, [name]);
    const context = await short.context(flags, (ofFile) => this.selection(ofFile));
    return { socket: (await this.selectCluster(context)).socket, stack: name };
  }

  /** Connects, and calls `use` with the full names of these objects. A string is a service or a task. */
  protected async withTargets<T>(
    flags: ProjectFlags & { readonly stack?: string | undefined },
    targets: readonly (string | Word)[],
    use: (cluster: Clients, names: readonly string[], selection: Selection) => Promise<T>,
  ): Promise<T> {
    const words = targets.map((target): Word =>
      typeof target === 'string' ? { form: 'service', text: target } : target,
    );
    const short = await ShortNames.among(
      words,
      this.withChoice(flags),
      this.terminal,
      this.stacksIn({ flags }),
    );
    const context = await short.context(flags, (ofFile) => this.selection(ofFile));
    const selection = await this.selectCluster(context);
    return withCluster(selection.socket, async (cluster) => {
      const full = await short.expand(cluster);
      return use(
        cluster,
        words.map((word) => full.get(word) ?? word.text),
        selection,
      );
    });
  }
}
