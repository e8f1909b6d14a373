/** `skein node pool rm`. */
import { printable } from '../../../../shared/restic/output.ts';
import { ClientCommand } from '../../../cli/base-commands/client-command.ts';
import { withCluster } from '../../../cli/connection.ts';
import { poolArgs, poolNode } from '../../../cli/volume/pool.ts';

export class NodePoolRmCommand extends ClientCommand {
  static override summary = "Remove a node's empty pool";
  static override description =
    'It is refused while the pool has a volume, a copy or data that was set aside. The file is ' +
    'deleted, and a device is left empty. A pool that cannot be mounted is left as it is, and ' +
    'the node no longer uses it.';

  static override examples = ['<%= config.bin %> <%= command.id %> db1'];
  static override args = poolArgs;

  async run(): Promise<void> {
    const { args, flags } = await this.parse(NodePoolRmCommand);
    await withCluster(flags.socket, async (cluster) => {
      const { nodeId, name } = await poolNode(cluster, args.node);
      const change = { case: 'remove', value: {} } as const;
      const { keptSource } = await cluster.volumes.ChangePool({ nodeId, change });
      const kept = ` It cannot be mounted, so ${printable(keptSource)} was left as it is.`;
      this.print(`Node ${name} no longer has a pool.${keptSource === '' ? '' : kept}`);
    });
  }
}
