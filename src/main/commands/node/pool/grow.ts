/** `skein node pool grow`. */
import { Flags } from '@oclif/core';
import { bytesOf } from '../../../../shared/spec/syntax/quantities.ts';
import { ClientCommand } from '../../../cli/base-commands/client-command.ts';
import { forFlag } from '../../../cli/flags/flag-map.ts';
import { withCluster } from '../../../cli/connection.ts';
import { poolArgs, poolNode, poolSummary } from '../../../cli/volume/pool.ts';

export class NodePoolGrowCommand extends ClientCommand {
  static override summary = "Enlarge a node's pool while its volumes are in use";
  static override description =
    'A pool in a file grows by itself, and --size enlarges it ahead of time. For a pool on a device, first enlarge the device. A pool in ' +
    'a directory grows with its file system. A pool cannot shrink.';

  static override examples = ['<%= config.bin %> <%= command.id %> db1 --size 100G'];
  static override args = poolArgs;
  static override flags = {
    size: Flags.string({ description: "New size of the pool's file, e.g. 100G" }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(NodePoolGrowCommand);
    const fileBytes = forFlag('size', () => bytesOf(flags.size ?? '0'));
    await withCluster(flags.socket, async (cluster) => {
      const { nodeId, name } = await poolNode(cluster, args.node);
      const change = { case: 'grow', value: { fileBytes } } as const;
      this.print(poolSummary(name, await cluster.volumes.ChangePool({ nodeId, change })));
    });
  }
}
