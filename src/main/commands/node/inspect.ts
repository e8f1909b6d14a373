/** `skein node inspect`. */
import { Node } from '../../../shared/wire/gen/objects.ts';
import { VolumePool } from '../../../shared/wire/gen/volume_jobs.ts';
import { messageJson } from '../../../shared/spec/message-json.ts';
import { prettyFlags } from '../../cli/base-commands/client-command.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { InspectCommand, type InspectFlags } from '../../cli/base-commands/inspect-command.ts';
import { findNodeOrSelf } from '../../../shared/client/lookup.ts';
import { prettyNode } from '../../cli/present/pretty-node.ts';
import { poolOf } from '../../cli/volume/pool.ts';

export class NodeInspectCommand extends InspectCommand {
  static override summary = 'Show details of nodes';
  static override description =
    'NODE is a host name, an ID, or "self" for the manager at --socket.';
  static override usage = 'node inspect [FLAGS] NODE...';
  static override examples = ['<%= config.bin %> <%= command.id %> --pretty self'];
  static override flags = prettyFlags;
  protected override readonly kind = 'node';

  protected override async inspect(
    cluster: Cluster,
    reference: string,
    flags: InspectFlags,
  ): Promise<void> {
    const node = await findNodeOrSelf(cluster, reference);
    const pool = await poolOf(cluster, node.id);
    if (flags.pretty) this.terminal.out(prettyNode(node, pool));
    else await this.show(flags, Node, node, pool && { pool: messageJson(VolumePool, pool) });
  }
}
