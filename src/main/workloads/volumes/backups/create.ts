/** Backups that a user asks for. */
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import { failedPrecondition, invalidArgument } from '../../../../shared/rpc/refusals.ts';
import type {
  CreateBackupRequest,
  CreateBackupResponse,
  CreatedBackup,
} from '../../../../shared/wire/gen/backups.ts';
import { VolumeBackupSettings } from '../../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../../cluster/store/view.ts';
import { awaitsAfterRestore } from '../backup-state.ts';
import { isVolumeOfPreview, settingsOf, stackOfVolume, volumeRecords } from '../stored.ts';
import { writableTarget } from './hold.ts';
import { applicationOf } from './members.ts';
import { makePoint } from './point.ts';
import { allTargets } from './stored.ts';
import type { ClusterState } from './cluster-state.ts';
import type { Term } from './term.ts';
import {
  type Group,
  type GroupOutcome,
  type Member,
  unfinishedRestoreText,
} from './volume-backup.ts';
import { PREVIEWS_ARE_EXPENDABLE } from '../settings/stack-policies.ts';

function onlyTarget(view: View, volume: string): string {
  const [first, second] = allTargets(view);
  if (first !== undefined && second === undefined) return first.target.name;
  const cause =
    first === undefined
      ? 'the cluster has no backup target; add one with "skein backup target create"'
      : 'its settings name no backup target; choose one with --target';
  throw failedPrecondition(`cannot back up volume ${volume}: ${cause}`);
}

function memberOf(view: View, id: string, target: string): Member {
  const record = volumeRecords.get(view, id)?.value;
  if (record === undefined) throw new RpcError(Code.NOT_FOUND, 'volume not found');
  if (isVolumeOfPreview(view, record))
    throw failedPrecondition(`cannot back up volume ${record.name}: ${PREVIEWS_ARE_EXPENDABLE}`);
  const settings = settingsOf(view, record)?.backup ?? VolumeBackupSettings.create();
  const to = target || settings.to || onlyTarget(view, record.name);
  writableTarget(view, to);
  if (awaitsAfterRestore(view, { id, value: record }))
    throw failedPrecondition(
      `cannot back up volume ${record.name}: ${unfinishedRestoreText(record.name)}`,
    );
  return { id, record, backup: { ...settings, to } };
}

/** One for each application. The volumes outside stacks count as one, since the user has named them together. */
function pointGroups(view: View, [first, ...rest]: readonly Member[]): readonly Group[] {
  if (first === undefined) return [];
  const related = new Set(applicationOf(view, first).map(({ id }) => id));
  const stack = stackOfVolume(view, first.record);
  const own = rest.filter(
    ({ id, record }) => related.has(id) || stackOfVolume(view, record) === stack,
  );
  const others = rest.filter((each) => !own.includes(each));
  return [[first, ...own], ...pointGroups(view, others)];
}

export async function createBackups(
  term: Term,
  cluster: Pick<ClusterState, 'save'>,
  { recordIds, target, isOfDeployer = false }: CreateBackupRequest & { isOfDeployer?: boolean },
  signal: AbortSignal,
): Promise<CreateBackupResponse> {
  if (recordIds.length === 0) throw invalidArgument('cannot create a backup: no volume is given');
  const members = term.store.view((view) =>
    [...new Set(recordIds)].map((id) => memberOf(view, id, target)),
  );
  const backups: CreatedBackup[] = [];
  const stored = Promise.withResolvers<readonly CreatedBackup[]>();
  async function makePoints(): Promise<GroupOutcome[]> {
    const groups = term.store.view((view) => pointGroups(view, members));
    const outcomes: GroupOutcome[] = [];
    for (const group of groups) {
      const ids = group.map(({ id }) => id);
      const onStored = (created: readonly CreatedBackup[]): void => {
        if (group === groups.at(-1)) stored.resolve([...backups, ...created]);
      };
      const order = { group, parts: group, isScheduled: false, isOfDeployer, onStored };
      const outcome = await term.queue.run(ids, () => makePoint(term, order, signal));
      backups.push(...outcome.created);
      outcomes.push(outcome);
    }
    return outcomes;
  }
  const points = makePoints();
  // The state must name the new backups, but need not wait until the last point's old ones are removed.
  const made = await Promise.race([stored.promise, points.then(() => backups)]);
  const done = members.filter(({ id }) => made.some(({ backup }) => backup.recordId === id));
  // Each saved state displaces an older one.
  const when = isOfDeployer ? 'if absent' : 'always';
  const errors: string[] = [];
  const warnings: string[] = [];
  const options = { retention: points, onWarning: (text: string) => void warnings.push(text) };
  for (const [first, ...others] of Map.groupBy(done, ({ backup }) => backup.to).values()) {
    const error = first && (await cluster.save([first, ...others], when, signal, options));
    if (error !== undefined) errors.push(error);
  }
  const outcomes = await points;
  return {
    backups,
    errors: [...outcomes.flatMap((each) => each.errors), ...errors],
    warnings: [...outcomes.flatMap((each) => each.warnings), ...warnings],
  };
}
