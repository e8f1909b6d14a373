/** The Git commit that a deploy is made from. */
import { originOf } from '../../shared/client/build-origin.ts';
import type { DesiredStack } from '../../shared/client/deploy/steps.ts';
import { run, RunError } from '../../shared/host/run.ts';
import { isJob } from '../../shared/model/checks/service-checks.ts';

export type GitState = { readonly commit: string; readonly dirty: boolean };

/** Undefined without Git, outside a repository, and before the first commit. Untracked files are no change. */
export async function gitState(directory: string): Promise<GitState | undefined> {
  const args = [
    '--no-optional-locks',
    'status',
    '--porcelain=v2',
    '--branch',
    '--untracked-files=no',
  ];
  try {
    const output = await run('git', args, { cwd: directory, timeoutMs: 10_000 });
    const commit = /^# branch\.oid ([\da-f]+)$/m.exec(output)?.[1];
    return commit === undefined ? undefined : { commit, dirty: /^[^#\n]/m.test(output) };
  } catch (error) {
    if (error instanceof RunError) return undefined;
    throw error;
  }
}

/** When the commit was made; 0 if Git cannot say. */
export async function commitTimeMs(directory: string, commit: string): Promise<number> {
  const args = ['show', '--no-patch', '--no-show-signature', '--format=%ct', commit, '--'];
  try {
    return Number(await run('git', args, { cwd: directory, timeoutMs: 10_000 })) * 1000 || 0;
  } catch (error) {
    if (error instanceof RunError) return 0;
    throw error;
  }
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
