/** `skein cluster status`: how the managers are, by the word of one of them and of those it reaches. */
import { ClientCommand, inspectFlags } from '../../cli/base-commands/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { statusJson, statusText, twoManagersWarning } from '../../cli/present/cluster-status.ts';
import { clusterStatus } from '../../../shared/client/nodes/cluster-status.ts';

export class ClusterStatusCommand extends ClientCommand {
  static override summary = 'Show the managers, the leader, quorum and replication lag';
  static override description =
    'Works without a leader: the manager at --socket reports its own state and queries the ' +
    'other managers. Exits with 1 if there is no quorum or no leader, or if this manager is ' +
    'not a member of the cluster.';
  static override examples = ['<%= config.bin %> <%= command.id %>'];

  static override flags = inspectFlags;

  async run(): Promise<void> {
    const { flags } = await this.parse(ClusterStatusCommand);
    await withCluster(flags.socket, async ({ operations }) => {
      const status = clusterStatus(await operations.Status({ withPeers: true }));
      if (flags.format === 'json') this.print(JSON.stringify(statusJson(status)));
      else this.terminal.out(statusText(status, this.terminal.columns));
      // It is in the JSON already.
      const problem = flags.format === 'json' ? '' : (status.problem ?? '');
      if (!status.works) throw new CommandError(problem.split('\n'));
      if (problem !== '') this.terminal.err(`Warning: ${problem}\n`);
      else if (flags.format !== 'json')
        this.terminal.err(twoManagersWarning(status.members.length));
    });
  }
}
