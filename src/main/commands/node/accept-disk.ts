/** `skein node accept-disk`. */
import { findNode } from '../../../shared/client/lookup.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { argument } from '../../cli/flags/arguments.ts';

export class NodeAcceptDiskCommand extends ClientCommand {
  static override summary = 'Let a node continue from an older copy of its disk';
  static override description =
    'Use this after you have restored a server from a snapshot. Its tasks start with the data of ' +
    'the snapshot, and the newer disk gets no tasks if it returns.';
  static override examples = ['<%= config.bin %> <%= command.id %> worker-1 203.0.113.7'];
  static override args = {
    node: argument('Host name or ID of the node'),
    address: argument('Address of the host with the copy, as "skein problems" shows it'),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(NodeAcceptDiskCommand);
    await withCluster(flags.socket, async ({ control, disks }) => {
      const { id } = await findNode(control, args.node);
      const call = disks.AcceptDisk({ nodeId: id, address: args.address });
      if ((await unless(Code.UNIMPLEMENTED, call)) === undefined) {
        throw new CommandError(
          'cannot accept the disk: the leader is a Docker Engine; run "skein takeover" first',
        );
      }
      this.print(id);
    });
  }
}
