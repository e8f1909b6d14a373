/** `skein volume adopt`. */
import { argument } from '../../cli/arguments.ts';
import { ClientCommand } from '../../cli/client-command.ts';
import { confirm, yesFlag } from '../../cli/confirm.ts';
import { withCluster } from '../../cli/connection.ts';
import { findLiveNode } from '../../../shared/client/lookup.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { requireFeature } from '../../../shared/client/features.ts';
import { findTrackedVolume } from '../../cli/volume/lookup.ts';

export class VolumeAdoptCommand extends ClientCommand {
  static override summary = "Use the copy of a volume on another node as the volume's data";
  static override description =
    'Run it after you have copied or restored the data to that node. Nothing is copied, checked or deleted. Tasks that ' +
    'use the volume on other nodes are stopped and replaced on that node. An absolute path names the directory of a bind mount.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> shop_data worker-2',
    '<%= config.bin %> <%= command.id %> /srv/db worker-2',
  ];
  static override names = { volume: 'volume' } as const;
  static override args = {
    volume: argument('Volume name or bind mount path, with @NODE if several nodes have one in use'),
    node: argument('Host name or ID of the node that has the data'),
  };

  static override flags = yesFlag;

  async run(): Promise<void> {
    const { args, flags } = await this.parse(VolumeAdoptCommand);
    await withCluster(flags.socket, async (cluster) => {
      if (args.volume.startsWith('/')) {
        await adoptDirectory(cluster, args, flags);
        return this.print(args.volume);
      }
      const { id, name, hostname, nodeIds } = await findTrackedVolume(
        cluster,
        args.volume,
        'adopt',
      );
      const node = await findLiveNode(cluster.control, args.node);
      const isMove = hostname !== '' && !nodeIds.includes(node.id);
      const unused = isMove ? ` The data on node ${hostname} is kept but no longer used.` : '';
      await confirm(flags, `Tasks will use volume ${name} as it is on node ${args.node}.${unused}`);
      await cluster.volumes.Adopt({ id, nodeId: node.id });
      return this.print(args.volume);
    });
  }
}

async function adoptDirectory(
  cluster: Cluster,
  args: { readonly volume: string; readonly node: string },
  flags: Parameters<typeof confirm>[0],
): Promise<void> {
  await requireFeature(cluster, 'bind-mounts');
  // A path may contain "@", and a node's name cannot contain "/".
  const [, path = args.volume, from = ''] = /^(.*)@([^@/]*)$/s.exec(args.volume) ?? [];
  const { id: nodeId } = await findLiveNode(cluster.control, args.node);
  const plan = await cluster.mounts.AdoptDirectory({ path, from, nodeId, dryRun: true });
  const unused =
    plan.from === '' ? '' : ` The data on node ${plan.from} is kept but no longer used.`;
  await confirm(
    flags,
    `Tasks of ${plan.services.join(', ')} will use directory ${path} as it is on node ${args.node}.${unused}`,
  );
  await cluster.mounts.AdoptDirectory({ path, from, nodeId, dryRun: false });
}
