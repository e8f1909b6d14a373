/** `skein stack diff`: what a deployment would change. */
import { Flags } from '@oclif/core';
import { limitedTo } from '../../../shared/client/deploy/plan/selection.ts';
import { stackArgument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { refuseDangerousFlag, reportDangers } from '../../cli/confirm.ts';
import { withCluster } from '../../cli/connection.ts';
import { DryRun } from '../../cli/deploy/dry-run.ts';
import { refuseUnnamedOverride } from '../../cli/project-sources.ts';
import { makeOrdinary } from '../../cli/deploy/ordinary.ts';
import { planStack } from '../../cli/deploy/stack-plan.ts';
import { resolveImageFlag } from '../../cli/service/image-digests.ts';
import { desiredStack, desiredStackFlags, printVariables } from '../../cli/stack-files.ts';

export class StackDiffCommand extends ClientCommand {
  static override summary = 'Show what "skein stack deploy" would change';
  static override description =
    'Builds and changes nothing; a built service counts as changed if Git shows that its sources may have changed. If the deploy would be refused, fails and prints the reasons. Values of ' +
    'environment variables are not shown.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> -c compose.yaml shop',
    '<%= config.bin %> <%= command.id %> -c compose.yaml --prune --format json shop',
  ];

  static override args = { name: stackArgument };
  static override flags = {
    ...desiredStackFlags,
    'resolve-image': resolveImageFlag,
    build: Flags.boolean({
      description: 'Compare with a deploy that has --build or --push; builds nothing',
    }),
    'show-values': Flags.boolean({
      description:
        'Print the values of changed commands, entry points, health checks, labels and driver options, which may contain passwords',
    }),
    ...refuseDangerousFlag,
    format: Flags.string({
      description: 'Output format; json prints one change per line',
      options: ['text', 'json'],
      default: 'text',
    }),
  };

  protected override readonly scope = 'later';

  async run(): Promise<void> {
    const { args, flags } = await this.parse(StackDiffCommand);
    refuseUnnamedOverride(flags, ['stack', 'diff'], this.argv);
    const written = await desiredStack(args.name, flags, this.terminal, {
      cluster: (ofFile) => this.selection(ofFile),
      fetch: 'names',
    });
    const selection = await this.selectCluster(written.context);
    printVariables(this.terminal, written);
    await withCluster(selection.socket, async (cluster) => {
      const planFlags = { ...flags, 'dry-run': true };
      const dryRun = new DryRun();
      if (written.listedBy === 'name')
        await makeOrdinary(cluster, written.owner.value, planFlags, this.terminal);
      const { plan } = await planStack(
        cluster,
        await limitedTo(cluster, written, flags.service ?? []),
        {
          ...planFlags,
          dryRun,
          movesInAt: selection.socket,
          isRemote: selection.addresses.length > 0,
        },
        this.terminal,
      );
      dryRun.print(plan, this.terminal, flags.format === 'json');
      reportDangers(plan, flags, this.terminal);
    });
  }
}
