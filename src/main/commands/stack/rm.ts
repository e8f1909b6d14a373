/** `skein stack rm`. */
import { Flags } from '@oclif/core';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { eachReference } from '../../cli/base-commands/each-reference.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { ifOffered } from '../../../shared/client/consequences/check.ts';
import {
  planDataRemoval,
  removeStack,
  removeStackWithData,
} from '../../../shared/client/deploy/remove.ts';
import type { LockOptions } from '../../../shared/client/deploy/apply/lock.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import { hasPreview } from '../../../shared/client/previews.ts';
import type { CheckOptions } from '../../../shared/client/service-writes.ts';
import { untilInterrupted } from '../../cli/rollout/wait.ts';
import { resuming } from '../../../shared/client/deploy/apply/resume.ts';
import { declaredSpecData } from '../../../shared/model/data/data.ts';
import { titleAmong } from '../../../shared/model/data/volume-titles.ts';
import { ofStack } from '../../../shared/stack/labels.ts';
import { CommandError } from '../../cli/command-error.ts';
import { confirm, yesFlag } from '../../cli/confirm.ts';
import { withCluster } from '../../cli/connection.ts';
import { nameStack } from '../../cli/named-stack.ts';
import { singleLine } from '../../cli/terminal/terminal-text.ts';
import { namesText, warnOn } from '../../cli/present/plan.ts';
import { lockOptions } from '../../cli/deploy/stack-release.ts';

export class StackRmCommand extends ClientCommand {
  static override summary = 'Remove stacks with their services, networks, secrets and configs';
  static override description =
    'Stops each service before those in its depends_on, and waits until the tasks have ended. Named volumes stay on the nodes, as do anonymous volumes with the data of a Compose service. Other anonymous volumes are deleted, and so are the releases. ' +
    "With --volumes, the stack's own volumes are deleted too, with their standby copies and set-aside data. External volumes, volumes that other services use, " +
    'bind-mounted directories, stored variables and backups stay. Only what the command lists is deleted, but --yes deletes all of a preview. If a node that may have some of the data is down, the command fails and can be repeated.';
  static override usage = 'stack rm [FLAGS] STACK...';
  static override examples = [
    '<%= config.bin %> <%= command.id %> shop',
    '<%= config.bin %> <%= command.id %> --volumes --yes shop-review',
  ];

  static override strict = false;
  static override flags = {
    volumes: Flags.boolean({
      description:
        "Also delete the stack's volumes and built images; needs an admin who is not limited to a stack, or for a preview its pattern's key",
    }),
    ...yesFlag,
  };

  async run(): Promise<void> {
    const { argv, flags } = await this.parse(StackRmCommand);
    await withCluster(flags.socket, (cluster) =>
      eachReference('stack', argv, async (stack) => {
        nameStack(stack);
        const isPreview = await resuming(cluster, () => hasPreview(cluster, stack), {
          isFirstCall: true,
        });
        if (isPreview && !flags.volumes)
          this.#note(`without --volumes, preview ${stack} still counts toward its pattern's limit`);
        await (flags.volumes
          ? this.#removeWithData(cluster, stack, { ...flags, isPreview })
          : this.#remove(cluster, stack));
        this.print(stack);
      }),
    );
  }

  protected override stacksIn({ argv = [] }: { readonly argv?: unknown[] }): readonly string[] {
    return argv.map(String);
  }

  async #remove(cluster: Cluster, stack: string): Promise<void> {
    const { services } = await resuming(cluster, () => cluster.control.ListServices({}), {});
    const volumes = ofStack(stack, services)
      .flatMap(({ spec }) => declaredSpecData(spec))
      .filter(({ kind }) => kind === 'volume');
    await this.#interruptible((options) => removeStack(cluster, stack, options));
    const kept = [...new Set(volumes.map(({ name }) => name))].toSorted();
    if (kept.length === 0) return;
    this.#note(
      `these volumes stay, with their data: ${namesText(kept)}. List them with "skein volume ls", and delete one with "skein volume rm"`,
    );
  }

  async #removeWithData(
    cluster: Cluster,
    stack: string,
    flags: { readonly yes: boolean; readonly isPreview: boolean },
  ): Promise<void> {
    const plan = await planDataRemoval(cluster, stack);
    for (const note of plan.notes) this.#note(note);
    const titles = plan.volumes.map((name) => titleAmong(name, plan.anonymousMounts));
    const also =
      plan.alsoDeleted.length === 0 ? '' : `This also deletes ${plan.alsoDeleted.join(', ')}.`;
    if (titles.length > 0) {
      const consequence = singleLine(
        `These volumes of stack ${stack} will be deleted, with their standby copies and set-aside data: ${titles.join(', ')}. ${also}`.trim(),
      );
      if (flags.yes || plan.hasOnlySentFiles) this.terminal.err(`${consequence}\n`);
      else await confirm(flags, consequence);
    } else if (also !== '') this.terminal.err(`${singleLine(also)}\n`);
    // A pull request can be closed during its first deploy, whose volumes the plan does not have yet.
    const confirmed = flags.isPreview && flags.yes ? 'all' : plan.volumes;
    const { notes, left, wasFound } = await this.#interruptible((options) =>
      removeStackWithData(cluster, stack, confirmed, options),
    );
    for (const note of new Set(notes).difference(new Set(plan.notes))) this.#note(note);
    // A repeated command must succeed when a returning node has deleted the last copies.
    if (!wasFound && !flags.isPreview && plan.volumes.length + left.length === 0)
      this.#note(`stack ${stack} has no services or volumes to remove; check the name`);
    // A call that names a preview would get its pattern's variables.
    nameStack(undefined);
    const listed = () => ifOffered(cluster.variables.ListVariables({ stack }));
    if (!flags.isPreview && (await resuming(cluster, listed, {}))?.variables.length)
      this.#note(
        `the stored variables of stack ${stack} stay, because a restore needs them. List them with "skein env ls --stack ${stack}", and delete them with "skein env rm"`,
      );
    if (left.length === 0) return;
    throw new CommandError([
      `cannot delete all data of stack ${stack}. Its services are removed, and this is left:`,
      ...[...new Set(left)].map((text) => `  ${singleLine(text)}`),
      'Run the command again when the cause is gone. To give up a volume whose node cannot delete it, use "skein volume rm"',
    ]);
  }

  /** Ctrl-C releases the stack's lock, so that a repeated command need not wait for it. */
  async #interruptible<T>(remove: (options: LockOptions & CheckOptions) => Promise<T>): Promise<T> {
    return await untilInterrupted(async (signal) => {
      try {
        return await remove({
          ...lockOptions(this.terminal),
          onWarnings: warnOn(this.terminal),
          signal,
        });
      } catch (cause) {
        if (!signal.aborted) throw cause;
        const text = 'the removal was interrupted; run the command again to finish it';
        throw new ClientError('interrupted', text, { cause });
      }
    });
  }

  #note(text: string): void {
    this.terminal.err(`${singleLine(`Note: ${text}`)}\n`);
  }
}
