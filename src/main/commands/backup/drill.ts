/** `skein backup drill`. */
import { Flags } from '@oclif/core';
import { requireFeature } from '../../../shared/client/features.ts';
import { findLiveNode } from '../../../shared/client/lookup.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { tookText } from '../../../shared/model/drills.ts';
import { Code, hasCode } from '../../../shared/rpc/errors.ts';
import { volumeArgument } from '../../cli/backup/lookup.ts';
import { ClientCommand } from '../../cli/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { singleLine } from '../../cli/terminal-text.ts';
import { findTrackedVolume } from '../../cli/volume/lookup.ts';
import { proofJson } from '../../cli/volume/present.ts';

export class BackupDrillCommand extends ClientCommand {
  static override summary = "Test that a volume's newest backup can be restored";
  static override description =
    "Restores the backup into a scratch volume, starts the service's image on it without a network, and waits " +
    "for the volume's drill check to succeed. The live volume and the backups are not changed. Interrupting " +
    'the command cancels the drill.';

  static override examples = ['<%= config.bin %> <%= command.id %> shop_data'];
  static override names = { volume: 'volume' } as const;
  static override args = volumeArgument;
  static override flags = {
    node: Flags.string({ description: 'Node that runs the drill (default: one with room)' }),
    format: Flags.string({
      description: 'Output format',
      options: ['text', 'json'],
      default: 'text',
    }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(BackupDrillCommand);
    const line = await withCluster(flags.socket, async (cluster) => {
      await requireFeature(cluster, 'drills', 'managers');
      const { id: recordId, name } = await findTrackedVolume(cluster, args.volume, 'drill');
      const nodeId =
        flags.node === undefined ? '' : (await findLiveNode(cluster.control, flags.node)).id;
      let cause = 'the manager sent no result';
      try {
        for await (const { text, proof } of cluster.backups.Drill({ recordId, nodeId })) {
          if (proof === undefined) this.terminal.err(`${singleLine(text)}\n`);
          else if (flags.format === 'json') return JSON.stringify(proofJson(proof));
          else
            return `Backup ${proof.backupId} of volume ${name} was restored and passed its check in ${tookText(proof)}.`;
        }
      } catch (error) {
        if (!hasCode(error, Code.UNAVAILABLE)) throw error;
        cause = `the leader was lost (${whyOf(error)})`;
      }
      throw new CommandError(
        `cannot finish the restore drill of volume ${name}: ${cause}; run it again`,
      );
    });
    this.print(line);
  }
}
