/** Releases that have failed with no client there to report it (RLS16). */
import { TARGET_WAIT_MS, wayBackText } from '../../shared/client/deploy/way-back.ts';
import { skeinCommand } from '../../shared/client/diagnosis.ts';
import { whyOf } from '../../shared/kit/why.ts';
import { printable } from '../../shared/restic/output.ts';
import { SERVICES } from '../../shared/wire/gen/services.ts';
import { RELEASE } from '../releases/stored.ts';
import type { View } from '../store/view.ts';
import { askForReports } from './ask.ts';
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

/** Retention may remove the restore point, and a target may come back. */
const ADVICE_MS = 15 * 60_000;

type Advice = { readonly number: number; readonly atMs: number; text: string | undefined };

/** Adds the way back from a release's migrations, once it is known. No list waits for a backup target (BAK54). */
export function wayBackAdviser(context: ProblemsContext): (problem: Found) => Found {
  const byStack = new Map<string, Advice>();
  const lookUp = async (stack: string, advice: Advice): Promise<void> => {
    const waitMs = TARGET_WAIT_MS.unhurried;
    const asked = { stack, number: advice.number, isFailed: true, waitMs };
    try {
      const way = await askForReports(context, SERVICES.Releases.GetWayBack, asked, 2 * waitMs);
      advice.text = way && wayBackText(stack, way);
    } catch (error) {
      advice.text = `cannot find the last restore point: ${whyOf(error)}`;
    }
  };
  return (problem) => {
    const { name: stack, occurrence: number = 0, reason } = problem;
    const known = byStack.get(stack);
    const text = known?.number === number ? known.text : undefined;
    if (known?.number !== number || context.nowMs() - known.atMs > ADVICE_MS) {
      const advice = { number, atMs: context.nowMs(), text };
      byStack.set(stack, advice);
      void lookUp(stack, advice);
    }
    return text === undefined ? problem : { ...problem, reason: `${reason}; ${text}` };
  };
}

export function failedReleases(
  { store }: Pick<ProblemsContext, 'store'>,
  advised = (problem: Found): Found => problem,
): ProblemSource {
  let found: readonly Found[] | undefined;
  return {
    subject: 'the releases',
    hasStacks: true,
    notInConditions: true,
    ignoresTasks: true,
    onChanges: (changes) => {
      if (changes.some(({ kind }) => kind === 'secret')) found = undefined;
    },
    read: () => ({ found: (found ??= store.view(problemsIn)).map(advised) }),
  };
}
