/** `skein node drain`. */
import { Flags } from '@oclif/core';
import { findNode } from '../../../shared/client/lookup.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { yesFlag } from '../../cli/confirm.ts';
import { withCluster } from '../../cli/connection.ts';
import { volumeWaitFlags } from '../../cli/volume/wait-flags.ts';
import { timeoutMsOf } from '../../cli/rollout/wait.ts';
import { drain } from '../../cli/volume/drain.ts';

export class NodeDrainCommand extends ClientCommand {
  static override summary = "Move a node's tasks and volumes to other nodes, and wait for that";
  static override description =
    'Sets the availability to drain. A task with a volume in mode follow runs until its data has been ' +
    'copied. The drain is refused if the other nodes have no room for the volumes. ' +
    'It asks first if a service would be down because no other node can run it, and needs --yes for that in a script. ' +
    'If a volume cannot move for another reason, the command fails, and its task keeps running unless you have consented. ' +
    'It also fails if a replacement does not become ready, or if a task that is pinned by a bind mount has to wait.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> worker-1',
    '<%= config.bin %> <%= command.id %> --leave-volumes worker-1',
  ];

  static override args = { node: argument('Host name or ID of the node') };
  static override flags = {
    'leave-volumes': Flags.boolean({
      description:
        'Keep the volumes and bind mounts on the node, as for a reboot; their tasks stop until it is active again',
      default: false,
    }),
    ...yesFlag,
    ...volumeWaitFlags,
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(NodeDrainCommand);
    const timeoutMs = timeoutMsOf(flags.timeout);
    const leaveVolumes = flags['leave-volumes'];
    await withCluster(flags.socket, async (cluster) => {
      const { id: nodeId } = await findNode(cluster.control, args.node);
      const { quiet, detach, yes } = flags;
      await drain(cluster, this.terminal, {
        nodeId,
        name: args.node,
        leaveVolumes,
        timeoutMs,
        quiet,
        detach,
        yes,
      });
      const isScript = this.terminal.columns === undefined;
      this.print(isScript || quiet || detach ? nodeId : `Node ${args.node} is drained`);
    });
  }
}
