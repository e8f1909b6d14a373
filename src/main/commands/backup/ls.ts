/** `skein backup ls`. */
import { Args } from '@oclif/core';
import { requireFeature } from '../../../shared/client/features.ts';
import { selectBackups, targetFlag } from '../../cli/backup/lookup.ts';
import {
  backupColumns,
  backupJson,
  clusterColumns,
  POINT_OF_BACKUP_COLUMNS,
  pointColumns,
  pointJson,
  VOLUME_COLUMN,
  isRunning,
} from '../../cli/backup/present.ts';
import { ClientCommand, listFlags } from '../../cli/base-commands/client-command.ts';
import { combined, CommandError } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { realEnv } from '../../env.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { type RestorePoint, restorePoints } from '../../../shared/model/backups/restore-points.ts';
import { stackVolumes } from '../../cli/backup/stack-volumes.ts';
import { listVolumes } from '../../cli/volume/lookup.ts';
import type { ListBackupsResponse } from '../../../shared/wire/gen/backups.ts';

type Listing = ListBackupsResponse & { readonly points?: readonly RestorePoint[] };

/** Undefined unless the word names a stack, of which only backups may be left. */
async function listOfStack(cluster: Cluster, stack: string, target: string) {
  await requireFeature(cluster, 'backups');
  const isVolume =
    /[@:]/.test(stack) ||
    (await listVolumes(cluster)).some(({ name, id }) => name === stack || id === stack);
  if (isVolume) return undefined;
  const ids = new Set((await stackVolumes(cluster, stack)).map(({ id }) => id));
  const namesake = await cluster.backups.ListBackups({ name: stack, target });
  if (namesake.backups.length > 0) return undefined;
  const listed = await cluster.backups.ListBackups({ stack, target });
  const points = restorePoints(listed.backups).filter(
    (point) => point.stack === stack || point.backups.some(({ recordId }) => ids.has(recordId)),
  );
  return ids.size + points.length === 0 ? undefined : { ...listed, points };
}

export class BackupLsCommand extends ClientCommand {
  static override summary =
    "List a stack's restore points or the backups of volumes, the oldest first";
  static override description =
    'The list is read from the targets. It includes the backups of removed volumes, and of volumes of other clusters, that have the same name. Those of another cluster, and those that this cluster has no record of starting, are marked, and are restored only with --id.';
  static override names = { volume: 'backup' } as const;
  static override args = {
    volume: Args.string({
      description:
        'Stack or volume name, or NAME@NODE if several volumes have the name (default: all)',
      ignoreStdin: true,
    }),
  };
  static override flags = { format: listFlags.format, quiet: listFlags.quiet, ...targetFlag };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(BackupLsCommand);
    const { backups, points, errors, warnings, runningPointIds } = await withCluster(
      flags.socket,
      async (cluster): Promise<Listing> => {
        if (args.volume === undefined) {
          await requireFeature(cluster, 'backups');
          return cluster.backups.ListBackups({ target: flags.target ?? '' });
        }
        const ofStack = await listOfStack(cluster, args.volume, flags.target ?? '');
        if (ofStack !== undefined) return ofStack;
        const { selector } = await selectBackups(cluster, args.volume, flags.target);
        return cluster.backups.ListBackups(selector);
      },
    );
    const options = { ...flags, 'no-trunc': true };
    if (points !== undefined)
      this.list(options, {
        rows: points,
        id: ({ id }) => id,
        columns: () => [
          ...pointColumns(realEnv.nowMs(), runningPointIds),
          ...clusterColumns(points, (each) => each.backups),
        ],
        json: (point) => ({ ...pointJson(point), inProgress: isRunning(point, runningPointIds) }),
      });
    else
      this.list(options, {
        rows: backups,
        id: ({ id }) => id,
        columns: () => [
          ...backupColumns(realEnv.nowMs()),
          ...(args.volume === undefined ? [VOLUME_COLUMN] : []),
          ...(backups.some(({ point }) => point) ? POINT_OF_BACKUP_COLUMNS : []),
          ...clusterColumns(backups, (each) => [each]),
        ],
        json: backupJson,
      });
    const empty = backups.filter(({ isEmpty }) => isEmpty).map(({ id }) => id);
    if (empty.length > 0 && !flags.quiet && points === undefined)
      this.terminal.err(`Note: these backups have no data: ${empty.join(', ')}\n`);
    for (const warning of warnings) this.terminal.err(`Warning: ${warning}\n`);
    if (errors.length > 0) throw combined(errors.map((error) => new CommandError(error)));
  }
}
