/** `skein node pool prune`. */
import { printable } from '../../../../shared/restic/output.ts';
import { ClientCommand } from '../../../cli/base-commands/client-command.ts';
import { confirm, yesFlag } from '../../../cli/confirm.ts';
import { withCluster } from '../../../cli/connection.ts';
import { poolArgs, poolNode, poolSummary } from '../../../cli/volume/pool.ts';

export class NodePoolPruneCommand extends ClientCommand {
  static override summary = "Delete the data in a node's pool that no volume uses";
  static override description =
    'A volume that "docker volume rm" removes from Docker leaves its data in the pool. This ' +
    'command lists up to 20 such directories, and deletes them.';

  static override examples = ['<%= config.bin %> <%= command.id %> db1'];
  static override args = poolArgs;
  static override flags = yesFlag;

  async run(): Promise<void> {
    const { args, flags } = await this.parse(NodePoolPruneCommand);
    await withCluster(flags.socket, async (cluster) => {
      const { nodeId, name } = await poolNode(cluster, args.node);
      const prune = (paths: readonly string[]) =>
        cluster.volumes.ChangePool({ nodeId, change: { case: 'prune', value: { paths } } });
      // This deletes nothing, and has the node look again.
      let response = await prune([]);
      const paths = response.pool?.orphans ?? [];
      if (paths.length > 0) {
        const listed = paths.map((path) => printable(path)).join(', ');
        await confirm(flags, `These are DELETED on node ${name}: ${listed}.`);
        response = await prune(paths);
        this.print(`Deleted ${listed}`);
      }
      this.print(poolSummary(name, response));
    });
  }
}
