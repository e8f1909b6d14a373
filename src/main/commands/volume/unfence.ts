/** `skein volume unfence`. */
import { Args } from '@oclif/core';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { confirm, yesFlag } from '../../cli/confirm.ts';
import { withCluster } from '../../cli/connection.ts';

export class VolumeUnfenceCommand extends ClientCommand {
  static override summary = "Give a fenced volume's tasks on this host their network back";
  static override description =
    'With automatic failover, a node that reaches neither the leader nor all standbys cuts the tasks of the volume ' +
    'off from the network. Run this command on that node, and only if you know that most managers are off. ' +
    'It needs no leader. The fence returns when the node reaches a leader again.';

  static override examples = ['<%= config.bin %> <%= command.id %> shop_data'];
  static override args = { volume: Args.string({ description: 'Volume name', required: true }) };
  static override flags = { ...yesFlag };

  protected override readonly scope = 'host';

  async run(): Promise<void> {
    const { args, flags } = await this.parse(VolumeUnfenceCommand);
    await confirm(
      flags,
      `If the managers are running, they may fail volume ${args.volume} over. Two tasks then accept writes, and those on this node are lost.`,
    );
    await withCluster(flags.socket, ({ operations }) =>
      operations.UnfenceVolume({ name: args.volume }),
    );
    this.print(args.volume);
  }
}
