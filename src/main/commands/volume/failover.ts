/** `skein volume failover`. */
import { Flags } from '@oclif/core';
import { requireFeature } from '../../../shared/client/features.ts';
import { findLiveNode } from '../../../shared/client/lookup.ts';
import {
  dataOfStack,
  mismatchSentences,
  newerBackupSentences,
  unusedCopySentences,
} from '../../../shared/model/data/failover-mismatch.ts';
import { referenceOf } from '../../../shared/model/data/volume-reference.ts';
import { withAllTitles } from '../../../shared/model/data/volume-titles.ts';
import type { VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import { undoWarning } from '../../../shared/model/data/volume-moves.ts';
import {
  type FailOverVolumeResponse,
  type NamedVolume,
  NamedVolumeStatus,
} from '../../../shared/wire/gen/volumes.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { confirm, yesFlag } from '../../cli/confirm.ts';
import { withCluster } from '../../cli/connection.ts';
import { followOperation } from '../../cli/volume/follow.ts';
import { findTrackedVolume, listVolumes, withTitledErrors } from '../../cli/volume/lookup.ts';
import { isUnavailable } from '../../cli/volume/notes.ts';
import { volumeWaitFlags } from '../../cli/volume/wait-flags.ts';
import { timeoutMsOf } from '../../cli/rollout/wait.ts';
import { hostAgeMs, hostDate } from '../../../shared/model/host-time.ts';
import { agoText } from '../../cli/present/age.ts';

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
      const warnings = [...copyWarnings(volume, all, plan), ...mismatchWarnings(volume, all, plan)];
      const loss = withAllTitles([lossText(volume, plan, Date.now()), ...warnings].join(' '), all);
      const isJson = flags.format === 'json';
      if (flags['dry-run']) return this.print(isJson ? planJson(plan) : loss);
      if (flags.yes) this.terminal.err(`${loss}\n`);
      await confirm(flags, loss);
      const begun = await titled(() =>
        cluster.volumes.FailOver({ ...request, dataAt: plan.dataAt }),
      );
      if (!flags.detach) {
        const { operationId, uncopiedNames } = begun;
        const wait = {
          timeoutMs,
          quiet: flags.quiet,
          waitsForServices: uncopiedNames.length === 0,
        };
        await titled(() =>
          followOperation(cluster, this.terminal, {
            volumeId: volume.id,
            operationId,
            ...wait,
          }),
        );
      }
      this.print(isJson ? planJson(begun) : args.volume);
    });
  }
}

const timeOf = ({ dataAt }: FailOverVolumeResponse): string => hostDate(dataAt).toISOString();

const planJson = (plan: FailOverVolumeResponse): string =>
  JSON.stringify({
    volumes: plan.names,
    copyOn: plan.source?.hostname ?? '',
    dataAt: timeOf(plan),
    volumesWithoutCopy: plan.uncopiedNames,
    unverified: plan.unverified,
    startProblem: plan.startProblem,
    lostMigrations: plan.lostMigrations,
  });

/** The restores that the failover undoes, and the backups and copies that may lose less. */
const copyWarnings = (
  { hostname }: NamedVolume,
  volumes: readonly NamedVolume[],
  { names, source, positions }: FailOverVolumeResponse,
): readonly string[] =>
  volumes
    .filter((each) => each.hostname === hostname && names.includes(each.name))
    .flatMap(({ name, record, backupAt }) => [
      record === undefined ? '' : undoWarning(record, source?.nodeId),
      ...newerBackupSentences(name, { backupAt, position: positions[name] }),
      ...(record === undefined ? [] : unusedCopySentences(record, source?.nodeId, positions[name])),
    ])
    .filter((warning) => warning !== '')
    .map((warning) => `${warning}.`);

function mismatchWarnings(
  { record }: NamedVolume,
  all: readonly NamedVolume[],
  { names, uncopiedNames }: FailOverVolumeResponse,
): readonly string[] {
  if (record === undefined) return [];
  const planned = new Set([...names, ...uncopiedNames]);
  const isPlanned = ({ name, home }: VolumeRecord): boolean =>
    planned.has(name) && home?.nodeId === record.home?.nodeId;
  const alsoLost = dataOfStack(record.stack, all).filter(
    (other) => isUnavailable(other) && other.record !== undefined && !isPlanned(other.record),
  );
  const goesBack = (other: VolumeRecord): boolean =>
    isPlanned(other) || alsoLost.some((each) => each.record === other);
  return [
    ...alsoLost.map(
      (other) =>
        `Volume ${referenceOf(other, all)} of the same stack is unavailable too, and needs its own failover or restore, ` +
        'which may return it to a different time',
    ),
    ...mismatchSentences(record, all, goesBack),
  ].map((sentence) => `${sentence}.`);
}

function lossText(
  { hostname, status }: NamedVolume,
  plan: FailOverVolumeResponse,
  nowMs: number,
): string {
  const { names, source, dataAt, uncopiedNames } = plan;
  return [
    `Everything written to ${names.join(', ')} after ${timeOf(plan)} (${agoText(hostAgeMs(dataAt, nowMs))}) ` +
      `will be lost: the tasks restart with the copy on node ${source?.hostname ?? ''}.`,
    ...(status === NamedVolumeStatus.NODE_DOWN
      ? [
          `If node ${hostname} is only cut off, its tasks keep writing until it reconnects; power it off first.`,
          'When it rejoins the cluster, its data is set aside. "skein volume ls" then says if that has later writes.',
        ]
      : []),
    ...uncopiedNames.map(
      (name) =>
        `Volume ${name} has no copy there, so the tasks wait until you restore or reset it.`,
    ),
    ...plan.lostMigrations.map(
      (job) =>
        `The copy began before job ${job} last completed, and may lack its changes. Deploy again afterwards, which runs it again.`,
    ),
    ...(plan.startProblem === ''
      ? []
      : [
          `The tasks would not start now: ${plan.startProblem}. Fix that first, or choose another node with --to.`,
        ]),
    ...(plan.unverified
      ? [
          'An older version of Skein made the copy and did not verify it, so its files may be damaged. Check the data after the failover, or restore a backup instead.',
        ]
      : []),
  ].join(' ');
}
