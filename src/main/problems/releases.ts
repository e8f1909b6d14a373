/** Releases that have failed with no client there to report it (RLS16). */
import { skeinCommand } from '../../shared/client/diagnosis.ts';
import { printable } from '../../shared/restic/output.ts';
import { RELEASE } from '../releases/stored.ts';
import type { View } from '../store/view.ts';
import type { ProblemsContext } from './context.ts';
import type { Found, ProblemSource } from './source.ts';

function problemsIn(view: View): Found[] {
  const byStack = Map.groupBy(RELEASE.all(view), ({ release }) => release.stack);
  return [...byStack].flatMap(([stack, all]): Found | [] => {
    // An automatic rollback does not end the problem.
    const last = all
      .toSorted((a, b) => b.release.number - a.release.number)
      .find(({ release }) => !release.automatic || release.outcome === 'failed');
    if (last?.unattended !== true || last.release.outcome !== 'failed') return [];
    const { number, error, undone } = last.release;
    return {
      code: 'release-failed',
      kind: 'stack',
      objectId: stack,
      occurrence: number,
      name: stack,
      stack,
      reason: `release ${number} failed${undone ? ' and was rolled back' : ''}: ${printable(error.replaceAll('\n', '; '))}`,
      command: skeinCommand('stack', 'history', stack),
    };
  });
}

export function failedReleases({ store }: Pick<ProblemsContext, 'store'>): ProblemSource {
  let found: readonly Found[] | undefined;
  return {
    subject: 'the releases',
    hasStacks: true,
    notInConditions: true,
    ignoresTasks: true,
    onChanges: (changes) => {
      if (changes.some(({ kind }) => kind === 'secret')) found = undefined;
    },
    read: () => ({ found: (found ??= store.view(problemsIn)) }),
  };
}
