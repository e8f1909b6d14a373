/** `skein cluster inspect`. */
import { Cluster } from '../../../shared/wire/gen/objects.ts';
import { ClientCommand, inspectFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { theCluster } from '../../../shared/client/lookup.ts';

export class ClusterInspectCommand extends ClientCommand {
  static override summary = 'Show the cluster settings';
  static override description = 'The output includes the join tokens, but no private keys.';
  static override flags = inspectFlags;

  async run(): Promise<void> {
    const { flags } = await this.parse(ClusterInspectCommand);
    await withCluster(flags.socket, async ({ control }) => {
      await this.show(flags, Cluster, await theCluster(control));
    });
  }
}
