/** `skein node ls`. */
import { listCompanions } from '../../../shared/client/nodes/companions.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { NodeSpecMembership } from '../../../shared/wire/gen/specs.ts';
import { ClientCommand, listFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { enumFilter, filtersOf, labelFilter, nameFilters } from '../../cli/flags/filters.ts';
import { nodeColumns, nodeJson } from '../../cli/present/nodes.ts';
import { nodesInOrder } from '../../../shared/client/text/node-text.ts';

const ROLES = { worker: NodeRole.WORKER, manager: NodeRole.MANAGER } as const;
const MEMBERSHIPS = {
  pending: NodeSpecMembership.PENDING,
  accepted: NodeSpecMembership.ACCEPTED,
} as const;
const KEYS = ['id', 'name', 'label', 'node.label', 'engine.label', 'role', 'membership'];

export class NodeLsCommand extends ClientCommand {
  static override summary = 'List nodes';
  static override description = `Filters: ${KEYS.join(', ')}. "label" means node.label.`;
  static override examples = [
    '<%= config.bin %> <%= command.id %>',
    '<%= config.bin %> <%= command.id %> --filter role=manager',
  ];
  static override flags = listFlags;

  async run(): Promise<void> {
    const { flags } = await this.parse(NodeLsCommand);
    const words = filtersOf(flags.filter, KEYS);
    const filters = {
      ...nameFilters(words),
      labels: labelFilter(words, 'engine.label'),
      nodeLabels: { ...labelFilter(words, 'label'), ...labelFilter(words, 'node.label') },
      roles: enumFilter(words, 'role', ROLES),
      memberships: enumFilter(words, 'membership', MEMBERSHIPS),
    };
    await withCluster(flags.socket, async (cluster) => {
      const { nodes } = await cluster.control.ListNodes({ filters });
      const companions = await listCompanions(cluster, flags.quiet ? [] : nodes);
      // In a template, {{.EngineVersion}} is only the engine's version.
      const shown = flags.format === 'table' ? companions : undefined;
      this.list(flags, {
        rows: nodesInOrder(nodes),
        id: (node) => node.id,
        columns: (short) => nodeColumns(short, shown),
        json: (node) => nodeJson(node, companions.get(node.id)),
      });
    });
  }
}
