/** The Git commit that a deploy is made from. */
import { isAbsolute } from 'node:path';
import { originOf } from '../../shared/client/build-origin.ts';
import type { Cluster } from '../../shared/client/cluster.ts';
import type { DesiredStack } from '../../shared/client/deploy/steps.ts';
import { isJob } from '../../shared/model/checks/service-checks.ts';
import type { Build } from '../../shared/stack/build.ts';
import { askGit } from './git.ts';

export type GitState = { readonly commit: string; readonly dirty: boolean };

const STATUS = [
  '--no-optional-locks',
  'status',
  '--porcelain=v2',
  '--branch',
  '--untracked-files=no',
];

/** Undefined outside a repository, and before the first commit. Untracked files are no change. */
export async function gitState(directory: string): Promise<GitState | undefined> {
  const output = (await askGit(directory, STATUS)) ?? '';
  const commit = /^# branch\.oid ([\da-f]+)$/m.exec(output)?.[1];
  return commit === undefined ? undefined : { commit, dirty: /^[^#\n]/m.test(output) };
}

export async function commitTimeMs(directory: string, commit: string): Promise<number> {
  const args = ['log', '-1', '--no-show-signature', '--format=%ct', commit, '--'];
  return Number(await askGit(directory, args)) * 1000 || 0;
}

/**
 * The commit of the stack's newest image. Undefined if the stack has no built image, or if this deploy has built one:
 * then the commit is that of the files.
 *
 * @param isFresh whether the desired services' images were built by this deploy
 */
export function runningCommit(
  { services, selection }: DesiredStack,
  isFresh: boolean,
): GitState | undefined {
  const own = services.flatMap((spec) => originOf(spec) ?? []);
  if (isFresh && own.length > 0) return undefined;
  // A job keeps the image of a release that has failed.
  const others = (selection?.others ?? []).filter((spec) => !isJob(spec));
  const all = own.length > 0 ? own : others.flatMap((spec) => originOf(spec) ?? []);
  return all.toSorted((a, b) => b.builtMs - a.builtMs)[0];
}

/**
 * Whether the checkout has missed this commit: a complete repository does not know it, or it is on the branch's
 * upstream and has never been on the branch. False outside a repository.
 */
export async function lacksCommit(directory: string, commit: string): Promise<boolean> {
  const git = async (...args: string[]): Promise<string> => (await askGit(directory, args)) ?? '';
  const holds = async (...args: string[]): Promise<boolean> =>
    (await askGit(directory, args, { isTest: true })) !== undefined;
  if (!(await holds('rev-parse', '--verify', '--quiet', `${commit}^{commit}`)))
    return (await git('rev-parse', '--is-shallow-repository')).trim() === 'false';
  // Only a branch whose upstream exists has the line "branch.ab".
  const branch = /^# branch\.head (.+)\n.*\n# branch\.ab /m.exec(await git(...STATUS))?.[1];
  if (branch === undefined || (await holds('merge-base', '--is-ancestor', commit, 'HEAD')))
    return false;
  if (!(await holds('merge-base', '--is-ancestor', commit, '@{upstream}'))) return false;
  // A pushed commit that was amended or rebased here is in the branch's reflog.
  return !(await git('rev-list', '--walk-reflogs', `refs/heads/${branch}`, '--')).includes(commit);
}

/** The services that run a commit which the checkout of their build lacks (CHG26). */
export async function servicesAhead(
  { control }: Pick<Cluster, 'control'>,
  builds: readonly Build[],
): Promise<readonly string[]> {
  if (builds.length === 0) return [];
  const { services } = await control.ListServices({});
  const running = new Map(services.map(({ spec }) => [spec.annotations.name, originOf(spec)]));
  const answers = new Map<string, Promise<boolean>>();
  const ahead: string[] = [];
  for (const { service, recipe } of builds) {
    const [{ context }, commit] = [recipe, running.get(service)?.commit];
    if (!commit || !isAbsolute(context)) continue;
    const ask = () => lacksCommit(context, commit);
    if (await answers.getOrInsertComputed(`${commit} ${context}`, ask)) ahead.push(service);
  }
  return ahead;
}
