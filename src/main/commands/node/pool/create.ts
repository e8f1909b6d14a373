/** `skein node pool create`. */
import { Flags } from '@oclif/core';
import { bytesOf } from '../../../../shared/spec/syntax/quantities.ts';
import type { CreatePool } from '../../../../shared/wire/gen/volumes.ts';
import { ClientCommand } from '../../../cli/base-commands/client-command.ts';
import { forFlag } from '../../../cli/flags/flag-map.ts';
import { confirm, yesFlag } from '../../../cli/confirm.ts';
import { withCluster } from '../../../cli/connection.ts';
import { warningsOf } from '../../../cli/present/plan.ts';
import { poolArgs, poolNode, poolSummary } from '../../../cli/volume/pool.ts';

const exactlyOne = ['size', 'device', 'directory'];

export class NodePoolCreateCommand extends ClientCommand {
  static override summary = 'Give a node a btrfs pool, in which volumes are copied from snapshots';
  static override description =
    'New volumes with copies or backups start in the pool. Existing volumes stay where they are ' +
    'until you run "skein volume move VOLUME --pool". A node has at most one pool, which is ' +
    "mounted at skein-pool in Docker's data directory.";

  static override examples = [
    '<%= config.bin %> <%= command.id %> db1 --size 50G',
    '<%= config.bin %> <%= command.id %> db1 --device /dev/sdb',
    '<%= config.bin %> <%= command.id %> db1 --directory /mnt/btrfs/skein',
  ];

  static override args = poolArgs;
  static override flags = {
    ...yesFlag,
    size: Flags.string({
      description: "Reserve a file of this size in Docker's data directory, e.g. 50G",
      exactlyOne,
    }),
    device: Flags.string({
      description: 'Format this block device, which must have no signature, partition or holder',
      exactlyOne,
    }),
    directory: Flags.string({
      description: 'Use this empty directory on a btrfs file system',
      exactlyOne,
    }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(NodePoolCreateCommand);
    const { size, device, directory = '' } = flags;
    let source: CreatePool['source'] = { case: 'directory', value: directory };
    if (device !== undefined) source = { case: 'device', value: device };
    if (size !== undefined)
      source = { case: 'fileBytes', value: forFlag('size', () => bytesOf(size)) };
    await withCluster(flags.socket, async (cluster) => {
      const { nodeId, name } = await poolNode(cluster, args.node, 'managers');
      if (device !== undefined) await confirm(flags, `This formats ${device} on node ${name}.`);
      const change = { case: 'create', value: { source } } as const;
      const response = await cluster.volumes.ChangePool({ nodeId, change });
      this.print(poolSummary(name, response));
      if (response.pool?.kind === 'file' && !response.pool.hasDirectIo)
        this.terminal.err(
          warningsOf([
            `the disk of node ${name} does not support direct I/O, so the pool's data is cached twice in memory`,
          ]),
        );
    });
  }
}
