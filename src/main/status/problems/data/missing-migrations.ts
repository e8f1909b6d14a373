/** Releases that run on restored data without their migrations (BAK53). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import { missingJobsOf } from '../../../workloads/volumes/restored-data.ts';
import type { View } from '../../../cluster/store/view.ts';
import { volumeRecords } from '../../../workloads/volumes/stored.ts';
import type { ProblemsContext } from '../context.ts';
import type { Found, ProblemSource } from '../source.ts';

function problemsIn(view: View): Found[] {
  const stacks = volumeRecords
    .all(view)
    .flatMap(({ value }) => (value.rewinds.length > 0 ? value.users : []))
    .flatMap(({ service }) => view.services.byName(service) ?? [])
    .flatMap((service) => stackOf(service) ?? []);
  return [...new Set(stacks)].flatMap((stack): Found | [] => {
    const jobs = missingJobsOf(view, stack);
    if (jobs.length === 0) return [];
    const names = new Set(jobs.flatMap(({ volumes }) => volumes.map(({ name }) => name)));
    return {
      code: 'migration-missing',
      kind: 'stack',
      objectId: stack,
      name: stack,
      stack,
      reason:
        `the restored data of ${[...names].join(', ')} is from before ${jobs.map(({ name }) => name).join(', ')} ran ` +
        'for the current release. Deploy again to migrate it, or roll back to the release of that time',
      command: skeinCommand('stack', 'history', stack),
    };
  });
}

export function missingMigrations({ store }: Pick<ProblemsContext, 'store'>): ProblemSource {
  let found: readonly Found[] | undefined;
  return {
    subject: 'restored data',
    hasStacks: true,
    notInConditions: true,
    ignoresTasks: true,
    onChanges: (changes) => {
      if (changes.some(({ kind }) => kind === 'resource' || kind === 'secret')) found = undefined;
    },
    read: () => {
      // A task's completion can end a problem, but begins none.
      if (found?.length !== 0) found = store.view(problemsIn);
      return { found };
    },
  };
}
