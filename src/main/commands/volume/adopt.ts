/** `skein volume adopt`. */
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { confirm, yesFlag } from '../../cli/confirm.ts';
import { withCluster } from '../../cli/connection.ts';
import { findLiveNode } from '../../../shared/client/lookup.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { requireFeature } from '../../../shared/client/features.ts';
import { findTrackedVolume, listVolumes } from '../../cli/volume/lookup.ts';
import { ANONYMOUS } from '../../../shared/model/data/node-data.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { warningsOf } from '../../cli/present/plan.ts';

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
      const before = ANONYMOUS.test(name) ? await listVolumes(cluster) : undefined;
      await cluster.volumes.Adopt({ id, nodeId: node.id });
      if (before !== undefined) {
        const notes = interimNotes(id, before, await listVolumes(cluster));
        this.terminal.err(warningsOf(notes.map((note) => ({ note }))));
      }
      return this.print(args.volume);
    });
  }
}

/** Where the data stays that a service wrote while it ran without the adopted anonymous volume. */
function interimNotes(
  adoptedId: string,
  before: readonly NamedVolume[],
  after: readonly NamedVolume[],
): readonly string[] {
  const [service] = after.find(({ id }) => id === adoptedId)?.usedBy ?? [];
  if (service === undefined) return [];
  const used = new Set(before.filter(({ usedBy }) => usedBy.includes(service)).map(({ id }) => id));
  if (used.has(adoptedId)) return [];
  const places = after
    .filter(({ id, usedBy }) => used.has(id) && !usedBy.includes(service))
    .map(({ name, hostname }) => `volume ${name} on node ${hostname}`);
  const where =
    places.join(' and ') || `a volume that "skein volume ls" will list with "(was ${service})"`;
  return [`any data that service ${service} wrote in the meantime stays in ${where}`];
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
