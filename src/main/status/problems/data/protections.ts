/** Backups and standby copies that settings ask for and that cannot be made, or are not what they should be. */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { Gaps } from '../../../workloads/volumes/backups/gaps.ts';
import { existingTarget } from '../../../workloads/volumes/backups/stored.ts';
import {
  areHeartbeatsHeld,
  isHeld,
  readOnlyTargets,
  whyReadOnly,
} from '../../../workloads/volumes/backups/hold.ts';
import type { View } from '../../../cluster/store/view.ts';
import { reportedDataOf } from '../../../workloads/volumes/locate.ts';
import { listVolumes } from '../../../workloads/volumes/listing.ts';
import { fileBackupText, fileProtectionText } from '../../../../shared/client/data-notes.ts';
import {
  claimantOfSlot,
  dataText,
  type DataUse,
  possibleDataUses,
} from '../../../../shared/model/data/data.ts';
import { keptVersionsOf } from '../../../../shared/model/data/mount-labels.ts';
import { bindModeOf } from '../../../../shared/model/data/node-data.ts';
import { isInWalMode } from '../../../../shared/model/data/sqlite.ts';
import {
  isSkipped,
  omittedPaths,
  omittedPathsFix,
  stackPolicyName,
} from '../../../../shared/model/data/stack-policy.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { fileVolumesOf } from '../../../workloads/volumes/node-data/file-volumes.ts';
import { changedCopiesOf } from '../../../workloads/volumes/node-data/file-copies.ts';
import {
  settingsOf,
  stackOfVolume,
  volumePolicies,
  volumeRecords,
} from '../../../workloads/volumes/stored.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import { allAlerts } from '../../alert-records/stored.ts';
import type { Found } from '../source.ts';
import { unknownBackupProblems } from './unknown-backups.ts';

/** The stack of these services, if they are all in one. */
export function stackOfServices(view: View, names: readonly string[]): string | undefined {
  const [stack, ...others] = new Set(
    names.flatMap((name) => view.services.byName(name) ?? []).map(stackOf),
  );
  return others.length === 0 ? stack : undefined;
}

function ofReadOnlyTargets(view: View): Found[] {
  const targets = readOnlyTargets(view);
  const lacksHeartbeats =
    areHeartbeatsHeld(view) && allAlerts(view).some(({ alert }) => alert.heartbeat !== undefined);
  const stopped = [
    ...(targets.length > 0 ? [`no backups are made to ${targets.join(', ')}`] : []),
    ...(lacksHeartbeats ? ['no heartbeats are sent'] : []),
  ];
  if (stopped.length === 0) return [];
  const cause =
    isHeld(view) || targets[0] === undefined
      ? 'this cluster was restored from a backup. Resume them if the original cluster is gone, but not in a drill'
      : whyReadOnly(view, existingTarget(view, targets[0]));
  const reason = `${stopped.join(' and ')}, because ${cause}`;
  // On a replaced cluster, resuming is seldom the right step.
  const command = isHeld(view) ? skeinCommand('backup', 'resume') : skeinCommand('backup', 'ls');
  return [
    {
      code: 'backup-read-only',
      kind: 'cluster',
      objectId: 'backups',
      name: 'cluster',
      reason,
      command,
    },
  ];
}

function ofVolumes(view: View, nowMs: number): Found[] {
  const gaps = new Gaps(view);
  return listVolumes(view, () => undefined).flatMap((volume) =>
    gaps
      .of(volume)
      .filter(({ fromMs = 0 }) => nowMs >= fromMs)
      .map(({ code, reason, command, fromMs }) => ({
        code,
        reason,
        command,
        ...(fromMs !== undefined && { sinceMs: fromMs }),
        kind: 'volume',
        objectId: volume.id || volume.name,
        name: volume.name,
        stack: stackOfServices(view, volume.usedBy),
      })),
  );
}

/** What the stack or one of its volumes asks for. Backups come first. */
function protectionsOf(view: View, stack: string): readonly ('backup' | 'copy')[] {
  const policy = volumePolicies.find(view, stackPolicyName(stack))[0]?.value;
  if (policy?.coverage?.expendable) return [];
  const own = volumeRecords.all(view).filter(({ value }) => stackOfVolume(view, value) === stack);
  const settings = [policy?.settings, ...own.map(({ value }) => settingsOf(view, value))];
  return [
    ...(settings.some((each) => each?.backup) ? (['backup'] as const) : []),
    ...(settings.some((each) => each?.copies?.count) ? (['copy'] as const) : []),
  ];
}

function isWrittenFile(view: View, { file }: DataUse): boolean {
  if (file?.writes !== true) return false;
  const sent = view.secrets.get(file.secretId)?.spec.data;
  return changedCopiesOf(view, file).length > 0 || (sent !== undefined && isInWalMode(sent));
}

/** Written single files, which the stack's backups or copies lack (BIND17). */
function ofFiles(view: View, service: Service): Found[] {
  const { id, spec } = service;
  const stack = stackOf(service);
  if (stack === undefined || keptVersionsOf(spec.task).length === 0) return [];
  if (isRun(spec.annotations) || bindModeOf(spec) === 'unpinned') return [];
  const policy = volumePolicies.find(view, stackPolicyName(stack))[0]?.value;
  const written = possibleDataUses(claimantOfSlot(service, 1)).filter(
    (use) => isWrittenFile(view, use) && !isSkipped(policy, use.name),
  );
  if (written.length === 0) return [];
  // A file gets its volume with the report of its first write.
  const backedUp = (policy?.settings?.backup === undefined ? [] : fileVolumesOf(view, spec))
    .filter(
      ({ name, file }) =>
        volumeRecords.find(view, name).length > 0 || changedCopiesOf(view, file).length === 0,
    )
    .map(({ file }) => file.target);
  const lacking = {
    backup: written.filter(({ target }) => !backedUp.includes(target)),
    copy: written,
  };
  const kind = protectionsOf(view, stack).find((each) => lacking[each].length > 0);
  const [first, ...others] = kind === undefined ? [] : lacking[kind];
  if (first === undefined || kind === undefined) return [];
  const { name } = spec.annotations;
  const all = view.services.all();
  const fix =
    kind === 'backup' ? fileBackupText(spec, first, all) : fileProtectionText(name, first, all);
  const reason =
    `its stack's ${kind === 'backup' ? 'backups and ' : ''}copies do not include ${dataText(first)}, which it writes to. ${fix}. ` +
    (others.length > 0 ? `Do the same for ${others.map(dataText).join(', ')}. ` : '') +
    'If the data in all its single files and host paths may be lost, set "x-skein: { bind_mounts: unpinned }"';
  const command = skeinCommand('service', 'ps', name);
  return [{ code: `${kind}-partial`, kind: 'service', objectId: id, name, stack, reason, command }];
}

/** Host directories that the stack's backups omit (VAPI85). */
function ofDirectories(view: View, service: Service): Found | undefined {
  const { id, spec } = service;
  const stack = stackOf(service);
  if (stack === undefined || isRun(spec.annotations)) return undefined;
  const policy = volumePolicies.find(view, stackPolicyName(stack))[0]?.value;
  const paths = omittedPaths(policy, spec, reportedDataOf(view, claimantOfSlot(service, 1)));
  if (paths.length === 0) return undefined;
  const { name } = spec.annotations;
  const reason = `its stack's backups do not include ${paths.join(', ')} on its node. ${omittedPathsFix(paths)}`;
  const command = skeinCommand('service', 'ps', name);
  return { code: 'backup-partial', kind: 'service', objectId: id, name, stack, reason, command };
}

export function protectionProblems(view: View, nowMs: number): Found[] {
  const found = [...ofReadOnlyTargets(view), ...unknownBackupProblems(view)];
  if (volumePolicies.all(view).every(({ value }) => value.settings === undefined)) return found;
  const ofServices = [...view.services.all()].flatMap(
    (service) => ofDirectories(view, service) ?? ofFiles(view, service),
  );
  return [...found, ...ofVolumes(view, nowMs), ...ofServices];
}
