/** `skein stack history`. */
import { listReleases } from '../../../shared/client/releases.ts';
import { requireFeature } from '../../../shared/client/features.ts';
import { stackServices } from '../../../shared/client/stacks.ts';
import { stackArgument } from '../../cli/flags/arguments.ts';
import { listFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { releaseColumns, releaseJson } from '../../cli/present/releases.ts';
import { projectFlags } from '../../cli/project.ts';
import { ProjectCommand } from '../../cli/base-commands/project-command.ts';

export class StackHistoryCommand extends ProjectCommand {
  static override summary = 'List the releases of a stack';
  static override description =
    'Each deploy or rollback that changes something is a release. The last ten are kept, and the newest is listed first.';
  static override examples = ['<%= config.bin %> <%= command.id %> shop'];
  static override args = { stack: stackArgument };
  static override flags = { ...projectFlags, format: listFlags.format, quiet: listFlags.quiet };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(StackHistoryCommand);
    const { stack, socket } = await this.selectStack(flags, args.stack);
    await withCluster(socket, async (cluster) => {
      const rows = await listReleases(cluster, stack);
      if (rows.length === 0) {
        await stackServices(cluster.control, stack);
        await requireFeature(cluster, 'releases');
      }
      this.list(
        { ...flags, 'no-trunc': false },
        {
          rows,
          id: ({ number }) => String(number),
          columns: () =>
            releaseColumns(
              cluster.clock.nowMs(),
              rows.find(({ current }) => current),
            ),
          json: releaseJson,
        },
      );
    });
  }
}
