/** `skein info`: the cluster in a few lines. */
import { NodeRole, NodeStatusState, TaskState } from '../../shared/wire/gen/types.ts';
import { ClientCommand, inspectFlags } from '../cli/base-commands/client-command.ts';
import { withCluster } from '../cli/connection.ts';
import { theCluster } from '../../shared/client/lookup.ts';
import { BRIEF } from '../../shared/rpc/brief.ts';
import manifest from '../../../package.json' with { type: 'json' };

export class InfoCommand extends ClientCommand {
  static override summary = "Show a summary of the cluster's managers, nodes, services and tasks";
  static override description =
    'For details of the managers, use "skein cluster status". To check this host, use "skein ' +
    'doctor".';
  static override flags = inspectFlags;

  async run(): Promise<void> {
    const { flags } = await this.parse(InfoCommand);
    await withCluster(flags.socket, async ({ control, operations }) => {
      const [cluster, { manager }, { nodes }, { services }, { tasks }] = await Promise.all([
        theCluster(control),
        operations.Status({}),
        control.ListNodes({}),
        control.ListServices({}),
        control.ListTasks({}, { metadata: BRIEF }),
      ]);
      const self = nodes.find(({ id }) => id === manager.nodeId);
      const managers = nodes.filter(({ role }) => role === NodeRole.MANAGER);
      const leader = managers.find(({ managerStatus }) => managerStatus?.leader === true);
      const resources = nodes.map(({ description }) => description?.resources);
      await this.showJson(flags, {
        version: manifest.version,
        clusterId: cluster.id,
        node: {
          id: manager.nodeId,
          hostname: self?.description?.hostname ?? null,
          address: self?.managerStatus?.addr ?? null,
          isLeader: leader !== undefined && leader === self,
        },
        leader: leader?.description?.hostname ?? null,
        managers: managers.length,
        nodes: nodes.length,
        nodesReady: nodes.filter(({ status }) => status.state === NodeStatusState.READY).length,
        cpus: resources.reduce((sum, each) => sum + (each?.nanoCpus ?? 0), 0) / 1e9,
        memoryBytes: resources.reduce((sum, each) => sum + (each?.memoryBytes ?? 0), 0),
        services: services.length,
        tasksRunning: tasks.filter(({ status }) => status.state === TaskState.RUNNING).length,
      });
    });
  }
}
