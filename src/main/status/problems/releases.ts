/** Releases that have failed with no client there to report it, are still live, or have left a job's files (RLS16, RLS181, RLS96). */
import { setTimeout as sleep } from 'node:timers/promises';
import { TARGET_WAIT_MS, wayBackText } from '../../../shared/client/deploy/rollback/way-back.ts';
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { printable } from '../../../shared/restic/output.ts';
import type { StoredRelease } from '../../../shared/wire/gen/releases.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import {
  jobFilesText,
  sendsDirectories,
  servicesOnJobFiles,
} from '../../../shared/client/deploy/rollback/job-files.ts';
import { checkOf, RELEASE } from '../../workloads/releases/stored.ts';
import type { View } from '../../cluster/store/view.ts';
import { askForReports } from './ask.ts';
import type { ProblemsContext } from './context.ts';
import type { Found, ProblemSource } from './source.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { digestsOf, servicesOf } from '../../workloads/releases/snapshot.ts';

/** Nodes may still change the files, so `watched` receives the IDs of the services whose tasks decide. */
function liveFilesText(
  view: View,
  { release, openJobs, digest }: StoredRelease,
  watched: Set<string>,
): string | undefined {
  // A release has a digest once all its changes are stored, and open jobs until its client has ended or gone.
  if (digest !== '' || release.jobs.length === 0 || openJobs.length > 0) return undefined;
  const services = servicesOf(view, release.stack);
  const ids = services.filter(sendsDirectories).map(({ id }) => id);
  for (const id of ids) watched.add(id);
  const tasks = ids.flatMap((id) => view.tasks.byService(id).map((row) => row.toTask()));
  const found = servicesOnJobFiles(services, tasks, release.jobs);
  return found.length === 0 ? undefined : jobFilesText(found, release.number);
}

const taskStates = (view: View, serviceIds: ReadonlySet<string>): string =>
  [...serviceIds].flatMap((id) => view.tasks.byService(id).map((row) => row.id + row.state)).join();

/** Whether the failed release has replaced a successful one, and no undo will follow. */
function wasLeft(view: View, failed: StoredRelease, older: readonly StoredRelease[]): boolean {
  const { release, blameless, unscaledDigest } = failed;
  const good = older.find((each) => each.release.outcome === 'succeeded');
  if (good === undefined || good.unscaledDigest === unscaledDigest) return false;
  return !release.undone && !blameless && checkOf(view, release) === undefined;
}

/** What the problems depend on, besides the releases. */
type Watched = { readonly serviceIds: Set<string>; specs: boolean };

function problemsIn(view: View, watched: Watched): Found[] {
  const byStack = Map.groupBy(RELEASE.entries(view), ({ release }) => release.stack);
  return [...byStack].flatMap(([stack, all]): Found | [] => {
    // An automatic rollback does not end the problem.
    const sorted = all.toSorted((a, b) => b.release.number - a.release.number);
    const last = sorted.find(({ release }) => !release.automatic || release.outcome === 'failed');
    if (last === undefined) return [];
    const { number, error, undone } = last.release;
    const problem = {
      code: 'release-failed',
      kind: 'stack',
      objectId: stack,
      occurrence: number,
      name: stack,
      stack,
      sinceMs: millisOf(view.secrets.get(last.id)?.meta.updatedAt),
    } as const;
    const live = liveFilesText(view, last, watched.serviceIds);
    if (live !== undefined)
      return { ...problem, reason: live, command: skeinCommand('stack', 'rollback', stack) };
    if (last.release.outcome !== 'failed') return [];
    const isLeft = wasLeft(view, last, sorted);
    watched.specs ||= isLeft;
    const isLive = isLeft && digestsOf(view, stack).unscaledDigest === last.unscaledDigest;
    if (!isLive && !last.unattended) return [];
    const state = undone ? ' and was rolled back' : isLive ? ' and is still live' : '';
    return {
      ...problem,
      reason: `release ${number} failed${state}: ${printable(error.replaceAll('\n', '; '))}`,
      command: skeinCommand('stack', 'history', stack),
    };
  });
}

/** Retention may remove the restore point, and a target may come back. */
const ADVICE_MS = 15 * 60_000;
/** Enough for the leader to answer from its store, which has the newest point. */
const FIRST_ANSWER_MS = 1000;
const SEARCHING = 'the last restore point before it is still being looked up';

type Advice = { readonly number: number; readonly atMs: number; text: string | undefined };

/** Adds the way back from a release's migrations. Only the first list waits for it, and briefly (BAK67). */
export function wayBackAdviser(
  context: Pick<ProblemsContext, 'call' | 'nowMs'>,
): (problem: Found) => Promise<Found> {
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
  return async (problem) => {
    const { name: stack, occurrence: number = 0, reason } = problem;
    let advice = byStack.get(stack);
    if (advice?.number !== number) {
      advice = { number, atMs: context.nowMs(), text: SEARCHING };
      byStack.set(stack, advice);
      await Promise.race([
        lookUp(stack, advice),
        sleep(FIRST_ANSWER_MS, undefined, { ref: false }),
      ]);
    } else if (context.nowMs() - advice.atMs > ADVICE_MS) {
      advice = { ...advice, atMs: context.nowMs() };
      byStack.set(stack, advice);
      void lookUp(stack, advice);
    }
    const { text } = advice;
    return text === undefined ? problem : { ...problem, reason: `${reason}; ${text}` };
  };
}

export function failedReleases(
  { store }: Pick<ProblemsContext, 'store'>,
  advised = (problem: Found): Promise<Found> => Promise.resolve(problem),
): ProblemSource {
  let found: readonly Found[] | undefined;
  let watched: Watched = { serviceIds: new Set(), specs: false };
  let states = '';
  return {
    subject: 'the releases',
    hasStacks: true,
    notInConditions: true,
    ignoresTasks: true,
    onChanges: (changes) => {
      if (changes.some(({ kind }) => kind === 'secret' || (kind === 'service' && watched.specs)))
        found = undefined;
    },
    read: async () => {
      found = store.view((view) => {
        if (found !== undefined && states === taskStates(view, watched.serviceIds)) return found;
        watched = { serviceIds: new Set(), specs: false };
        const problems = problemsIn(view, watched);
        states = taskStates(view, watched.serviceIds);
        return problems;
      });
      return { found: await Promise.all(found.map(advised)) };
    },
  };
}
