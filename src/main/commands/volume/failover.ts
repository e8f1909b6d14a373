/** `skein volume failover`. */
import { Flags } from '@oclif/core';
import { requireFeature } from '../../../shared/client/features.ts';
import { findLiveNode } from '../../../shared/client/lookup.ts';
import { failoverQuestion } from '../../../shared/client/text/failover-question.ts';
import type { FailOverVolumeResponse } from '../../../shared/wire/gen/volumes.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { confirm, yesFlag } from '../../cli/confirm.ts';
import { withCluster } from '../../cli/connection.ts';
import { followOperation } from '../../cli/volume/follow.ts';
import { findTrackedVolume, listVolumes, withTitledErrors } from '../../cli/volume/lookup.ts';
import { operateOnVolumes } from '../../cli/volume/operate.ts';
import { volumeWaitFlags } from '../../cli/volume/wait-flags.ts';
import { timeoutMsOf } from '../../cli/rollout/wait.ts';
import { hostDate } from '../../../shared/model/host-time.ts';

export class VolumeFailoverCommand extends ClientCommand {
  static override summary = 'Replace a lost volume with its newest standby copy';
  static override description =
    'For a volume whose node is down or removed, or whose data is missing. The command first says which ' +
    'writes are lost. If the old node returns, its data is set aside, and is never deleted automatically.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> --dry-run shop_data',
    '<%= config.bin %> <%= command.id %> shop_data',
  ];

  static override names = { volume: 'volume' } as const;
  static override args = {
    volume: argument('Volume name, or NAME@NODE if several volumes have the name'),
  };

  static override flags = {
    to: Flags.string({ description: 'Node for the volume; by default the one that has the copy' }),
    'dry-run': Flags.boolean({ description: 'Print what would be lost and change nothing' }),
    format: Flags.string({
      description: 'Output format: table, or json for the copy and its time',
      options: ['table', 'json'],
      default: 'table',
    }),
    ...yesFlag,
    ...volumeWaitFlags,
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(VolumeFailoverCommand);
    const timeoutMs = timeoutMsOf(flags.timeout);
    await withCluster(flags.socket, async (cluster) => {
      await requireFeature(cluster, 'volume-moves');
      const volume = await findTrackedVolume(cluster, args.volume, 'fail over');
      const nodeId =
        flags.to === undefined ? '' : (await findLiveNode(cluster.control, flags.to)).id;
      const request = { id: volume.id, nodeId };
      const all = await listVolumes(cluster);
      const titled = <T>(work: () => Promise<T>): Promise<T> => withTitledErrors(all, work);
      const plan = await titled(() => cluster.volumes.FailOver({ ...request, dryRun: true }));
      const loss = failoverQuestion(volume, all, plan, Date.now());
      const isJson = flags.format === 'json';
      if (flags['dry-run']) return this.print(isJson ? planJson(plan) : loss);
      if (flags.yes) this.terminal.err(`${loss}\n`);
      await confirm(flags, loss);
      let begun = plan;
      const operation = { volumes: [volume], timeoutMs, detach: flags.detach };
      await operateOnVolumes(cluster, this.terminal, operation, async () => {
        begun = await titled(() => cluster.volumes.FailOver({ ...request, dataAt: plan.dataAt }));
        if (flags.detach) return [];
        const followed = {
          volumeId: volume.id,
          operationId: begun.operationId,
          timeoutMs,
          quiet: flags.quiet,
          waitsForServices: begun.uncopiedNames.length === 0,
        };
        return (await titled(() => followOperation(cluster, this.terminal, followed))).services;
      });
      this.print(isJson ? planJson(begun) : args.volume);
    });
  }
}

const planJson = (plan: FailOverVolumeResponse): string =>
  JSON.stringify({
    volumes: plan.names,
    copyOn: plan.source?.hostname ?? '',
    dataAt: hostDate(plan.dataAt).toISOString(),
    volumesWithoutCopy: plan.uncopiedNames,
    unverified: plan.unverified,
    startProblem: plan.startProblem,
    lostMigrations: plan.lostMigrations,
  });
