/** Backups and standby copies that settings ask for and that cannot be made, or are not what they should be. */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { Gaps } from '../../../workloads/volumes/backups/gaps.ts';
import { readOnlyTargets } from '../../../workloads/volumes/backups/hold.ts';
import type { View } from '../../../cluster/store/view.ts';
import { listVolumes } from '../../../workloads/volumes/listing.ts';
import { volumePolicies } from '../../../workloads/volumes/stored.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Found } from '../source.ts';

/** The stack of these services, if they are all in one. */
export function stackOfServices(view: View, names: readonly string[]): string | undefined {
  const [stack, ...others] = new Set(
    names.flatMap((name) => view.services.byName(name) ?? []).map(stackOf),
  );
  return others.length === 0 ? stack : undefined;
}

function ofReadOnlyTargets(view: View): Found[] {
  const targets = readOnlyTargets(view);
  if (targets.length === 0) return [];
  const reason =
    `no backups are made to ${targets.join(', ')}, because this cluster was restored from a backup. ` +
    'Resume them if the original cluster is gone, but not in a drill';
  const command = skeinCommand('backup', 'resume');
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
  if (volumePolicies.all(view).every(({ value }) => value.settings === undefined)) return [];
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

export const protectionProblems = (view: View, nowMs: number): Found[] => [
  ...ofReadOnlyTargets(view),
  ...ofVolumes(view, nowMs),
];
