/** `skein cluster export`. */
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { exportCluster } from '../../cli/cluster-file/export.ts';
import { withCluster } from '../../cli/connection.ts';
import { hostFlag, Locator } from '../../cli/hosts/locate.ts';
import { contextOfSocket } from '../../cli/remote/selection.ts';
import { listed } from '../../cli/setup/node-addresses.ts';

export class ClusterExportCommand extends ClientCommand {
  static override summary = 'Print the cluster file of a running cluster';
  static override description =
    'Logs in to each server over SSH, and changes nothing. Secrets cannot be read back, so the file ' +
    'has a placeholder reference for each. "skein cluster apply" finds no difference to it.';

  static override examples = ['<%= config.bin %> <%= command.id %> > cluster.yaml'];
  static override flags = hostFlag;

  async run(): Promise<void> {
    const { socket, host } = (await this.parse(ClusterExportCommand)).flags;
    const locator = await Locator.of(socket, host);
    const name = contextOfSocket(socket) ?? 'cluster';
    const { text, gaps } = await withCluster(socket, (cluster) =>
      exportCluster({ cluster, socket, err: this.terminal.err }, name, locator),
    );
    this.terminal.out(text);
    if (gaps.length > 0) throw listed('the file is incomplete. It lacks:', gaps);
  }
}
