/** `skein node rm`. */
import { Flags } from '@oclif/core';
import { RemovalCommand } from '../../cli/base-commands/removal-command.ts';
import { findNode } from '../../../shared/client/lookup.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { Code, hasCode, RpcError } from '../../../shared/rpc/errors.ts';
import { accessWarnings } from '../../cli/hosts/key-access.ts';
import { recordHosts } from '../../cli/remote/context-hosts.ts';
import { withdrawBeforeRemoval } from '../../cli/dns/wait.ts';
import { forgottenNotes } from '../../cli/volume/notes.ts';
import { allVolumes, listServiceData } from '../../../shared/client/data-notes.ts';
import { warningsOf } from '../../cli/present/plan.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';

async function lostFileWarnings(cluster: Cluster, nodeId: string, name: string): Promise<string[]> {
  return (await listServiceData(cluster)).flatMap(({ service, stateFiles }) =>
    stateFiles
      .filter(({ nodeIds }) => nodeIds.includes(nodeId))
      .map(
        ({ path }) =>
          `service ${service} continues without what it wrote to ${path} on node ${name}`,
      ),
  );
}

export class NodeRmCommand extends RemovalCommand {
  static override summary = 'Remove nodes that are down';
  static override usage = 'node rm [FLAGS] NODE...';
  static override examples = ['<%= config.bin %> <%= command.id %> worker-1'];
  static override flags = {
    force: Flags.boolean({
      description: 'Remove the node even if it is not down, or has the only copy of a volume',
    }),
  };
  protected override readonly kind = 'node';

  protected override async remove(
    cluster: Cluster,
    reference: string,
    force: boolean,
  ): Promise<void> {
    const { control } = cluster;
    const node = await findNode(control, reference);
    const { id, description } = node;
    const name = description?.hostname || id;
    const isRemovable =
      node.managerStatus === undefined && (force || node.status.state === NodeStatusState.DOWN);
    const warnings = isRemovable
      ? (await withdrawBeforeRemoval(cluster, id)) + (await accessWarnings(cluster, [node]))
      : '';
    const volumes = isRemovable ? await allVolumes(cluster) : [];
    const lostFiles = isRemovable && force ? await lostFileWarnings(cluster, id, name) : [];
    await control.RemoveNode({ nodeId: id, force }).catch((error: unknown) => {
      if (!hasCode(error, Code.FAILED_PRECONDITION)) throw error;
      // These are SwarmKit's texts, which have only the ID and no next step.
      const text = error.message
        .replace(`node ${id} is`, () => `node ${name} is`)
        .replace(
          /can't be removed$/,
          (end) =>
            `${end}; run "${skeinCommand('node', 'drain', reference)}", then "skein leave" on its host, or use --force`,
        )
        .replace(
          /before removal$/,
          (end) => `${end}; run "${skeinCommand('node', 'demote', reference)}"`,
        );
      throw new RpcError(error.code, text);
    });
    this.terminal.err(warningsOf(lostFiles));
    const { socket } = await this.selection();
    this.terminal.err(warnings + (await recordHosts(socket, [{ node, role: 'removed' }])));
    this.terminal.err(await forgottenNotes(cluster, volumes, { id, name }));
  }
}
