/** The one problem for all backups that the cluster has no record of starting (BAK79). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { millisOf, secondText } from '../../../../shared/model/time.ts';
import type { View } from '../../../cluster/store/view.ts';
import { undecidedBackups } from '../../../workloads/volumes/backups/unknown.ts';
import type { Found } from '../source.ts';
import { decisionSentences, unknownDecisions } from './unknown-decisions.ts';

/** It has room for one stack's decision, and shows the next when that is made. */
export function unknownBackupProblems(view: View): Found[] {
  const all = undecidedBackups(view);
  if (all.length === 0) return [];
  const [first, ...others] = unknownDecisions(view)
    .filter(({ candidates }) => candidates.some(({ kind }) => kind === 'backup'))
    .toSorted((a, b) => (a.subject < b.subject ? -1 : 1));
  const state = all.findLast(({ name }) => name === '');
  const saved = state && `${state.pointId} of ${secondText(millisOf(state.dataAt))}`;
  const resume = skeinCommand('backup', 'resume');
  const sentences =
    first === undefined
      ? [
          `the cluster has no record of saving its state ${saved}, as after a return to a snapshot`,
          `To take it, rebuild the cluster with "skein cluster restore --id ${state?.id}"`,
        ]
      : [
          ...decisionSentences(view, first),
          ...(saved ? [`Its saved state ${saved} is unknown too`] : []),
        ];
  if (others.length > 0)
    sentences.push(`Next to decide: ${others.map(({ subject }) => subject).join(', ')}`);
  const reason = `${sentences.join('. ')}. To carry on without any unknown backup, run "${resume}"`;
  const command = first === undefined ? resume : skeinCommand('backup', 'ls', first.subject);
  const cluster = { kind: 'cluster', objectId: 'backups', name: 'cluster' } as const;
  return [{ code: 'unknown-backup', ...cluster, reason, command }];
}
