/** `skein backup drill`. */
import { Flags } from '@oclif/core';
import { requireFeature } from '../../../shared/client/features.ts';
import { findLiveNode } from '../../../shared/client/lookup.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { tookText } from '../../../shared/model/backups/drills.ts';
import { volumeTitle, withAllTitles } from '../../../shared/model/data/volume-titles.ts';
import { Code, hasCode } from '../../../shared/rpc/errors.ts';
import { volumeArgument } from '../../cli/backup/lookup.ts';
import { showProgress } from '../../cli/backup/progress.ts';
import { BriefTerminal } from '../../cli/brief-terminal.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { singleLine } from '../../cli/terminal/terminal-text.ts';
import { findTrackedVolume, listVolumes } from '../../cli/volume/lookup.ts';
import { proofJson } from '../../cli/volume/present.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { stackVolumes } from '../../cli/backup/stack-volumes.ts';

export class BackupDrillCommand extends ClientCommand {
  static override summary = "Test that a volume's newest backup can be restored";
  static override description =
    "Restores the backup into a scratch volume, starts the service's image on it without a network, and waits " +
    "for the volume's drill check to succeed. The live volume and the backups are not changed. Interrupting " +
    "the command cancels the drill. A stack's name runs the drill of each of its volumes that has a check.";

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
    await withCluster(flags.socket, async (cluster) => {
      await requireFeature(cluster, 'drills', 'managers');
      const ofStack = (await stackVolumes(cluster, args.volume)).filter(({ record }) => record);
      const volumes = ofStack.filter(({ settings }) => settings?.backup?.drill !== undefined);
      // For a volume without a check, the leader says how to set one.
      if (volumes.length === 0)
        volumes.push(ofStack[0] ?? (await findTrackedVolume(cluster, args.volume, 'drill')));
      const nodeId =
        flags.node === undefined ? '' : (await findLiveNode(cluster.control, flags.node)).id;
      for (const volume of volumes)
        this.print(await this.#drill(cluster, volume, nodeId, flags.format));
    });
  }

  async #drill(
    cluster: Cluster,
    volume: NamedVolume,
    nodeId: string,
    format: string,
  ): Promise<string> {
    const [recordId, name] = [volume.id, volumeTitle(volume)];
    const all = await listVolumes(cluster);
    let cause = 'the manager sent no result';
    const terminal = new BriefTerminal(this.terminal, cluster.clock);
    const ids = all.flatMap(({ id, record }) => (record?.stack === volume.record?.stack ? id : []));
    let step = `Drilling ${name}`;
    using _ = showProgress(cluster, terminal, ids, () => step);
    try {
      for await (const { text, proof } of cluster.backups.Drill({ recordId, nodeId })) {
        step = singleLine(withAllTitles(text, all));
        if (proof === undefined) terminal.err(`${step}\n`);
        else if (format === 'json') return JSON.stringify(proofJson(proof));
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
  }
}
