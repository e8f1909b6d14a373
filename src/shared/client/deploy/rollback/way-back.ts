/** Prints the way back from a migration: a restore point, and the release that belongs to it (BAK54). */
import { millisOf, secondText } from '../../../model/time.ts';
import { Code, RpcError, unless } from '../../../rpc/errors.ts';
import type { Release, WayBack } from '../../../wire/gen/releases.ts';
import type { Cluster } from '../../cluster.ts';
import { skeinCommand } from '../../diagnosis/diagnosis.ts';

/** How long the backup targets may take. A rollback may be urgent, so it hardly waits. */
export const TARGET_WAIT_MS = { beforeRollback: 4000, afterFailure: 15_000, unhurried: 60_000 };
const CALL_MS = 2000;

/** Ends a sentence with one command line, which stops at its first failure. */
export function stepsText(
  stack: string,
  { stop, release, isKept }: WayBack,
  restore: readonly string[],
  rollbackFlags: readonly string[] = [],
): string {
  const commands = [
    ...(stop.length > 0 ? [skeinCommand('service', 'stop', ...stop)] : []),
    skeinCommand('backup', 'restore', ...restore),
    ...(isKept
      ? [skeinCommand('stack', 'rollback', stack, String(release), ...rollbackFlags)]
      : []),
  ].join(' && ');
  return isKept
    ? `run: ${commands}`
    : `you need that version's files, because no rollback can return to it any more. Deploy them after you have run: ${commands}`;
}

const dryRunCommand = (stack: string, ...release: readonly number[]): string =>
  skeinCommand('stack', 'rollback', '--dry-run', stack, ...release.map(String));

/** What a user can do with the point. */
type Advice = (stack: string, way: WayBack) => string;

/** A job has seldom damaged the data, so a failed release or a rollback prints no command that discards writes. */
const referralText = (stack: string, ...release: readonly number[]): string =>
  `If the data is damaged, "${dryRunCommand(stack, ...release)}" shows the way back`;

/** A dry run that names a release which is gone is refused without advice. */
const referral: Advice = (stack, { release, isKept }) =>
  isKept
    ? `${referralText(stack, release)} to release ${release}, which ran then`
    : referralText(stack);

function steps(stack: string, way: WayBack, rollbackFlags: readonly string[] = []): string {
  const { jobReleases, pointId, release } = way;
  return (
    `To give up all later writes and return to ${jobReleases.length > 1 ? pointId : 'it'} with ${release === 0 ? 'its release' : `release ${release}`}, ` +
    stepsText(stack, way, [...way.restore, '--id', pointId], rollbackFlags)
  );
}

/** Undefined if no job has changed the data since the release. */
export function wayBackText(stack: string, way: WayBack, advice = referral): string | undefined {
  const { jobs, jobReleases, pointId } = way;
  if (jobs.length === 0) return undefined;
  // Only the user knows which of several runs did the damage.
  const isRepeated = jobReleases.length > 1;
  const before = `before ${jobs.join(', ')} ran${isRepeated ? ` in releases ${jobReleases.join(', ')}` : ''}`;
  const between = isRepeated
    ? `. If the data was still good after release ${jobReleases[0]}, look for a newer point in "skein backup ls"`
    : '';
  if (way.isUnread) {
    const again = dryRunCommand(stack, way.release);
    return `cannot find the last restore point ${before}: a backup target is slow or cannot be read. "${again}" waits longer, and "skein backup ls" shows the cause`;
  }
  // The cluster has no record of that point's release either, so no command can be given.
  if (way.unknownPointId !== '')
    return (
      `cannot choose the last restore point ${before}: the cluster has no record of starting ${way.unknownPointId}` +
      `${pointId && `, which may have newer data than its own ${pointId}`}. See "skein problems", and then run "${dryRunCommand(stack)}"`
    );
  if (pointId === '')
    return `stack ${stack} has no complete restore point from ${before}${between}`;
  const lacking = way.lacking.length > 0 ? `, which lacks ${way.lacking.join(', ')}` : '';
  return (
    `the last restore point ${before} is ${pointId} of ${secondText(millisOf(way.pointAt))}${lacking}${between}. ` +
    advice(stack, way)
  );
}

export function wayBackWarnings(stack: string, way: WayBack, advice = referral): string[] {
  const text = wayBackText(stack, way, advice);
  return text === undefined ? [] : [text];
}

type Asked = {
  readonly stack: string;
  readonly number: number;
  readonly isFailed?: boolean;
  readonly waitMs: number;
};

type Answer = {
  readonly warnings: readonly string[];
  /** Undefined without a restore point. */
  readonly way?: WayBack | undefined;
};

/** A failure to ask is only a warning. A Docker Engine as leader gives no advice. */
async function readWayBack({ releases }: Cluster, asked: Asked, advice: Advice): Promise<Answer> {
  try {
    const call = releases.GetWayBack(asked, { timeoutMs: asked.waitMs + CALL_MS });
    const way = await unless(Code.UNIMPLEMENTED, call);
    const warnings = way ? wayBackWarnings(asked.stack, way, advice) : [];
    return { warnings, way: way?.pointId ? way : undefined };
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    const text = `cannot find the last restore point: ${error.message}; see "skein backup ls"`;
    return { warnings: [text] };
  }
}

/** Call after the automatic rollback, which must not wait for it. */
export async function afterFailedRelease(
  cluster: Cluster,
  release: Release | undefined,
  advice = referral,
): Promise<readonly string[]> {
  if (release?.outcome !== 'failed' || release.jobs.length === 0) return [];
  const { stack, number } = release;
  const asked = { stack, number, isFailed: true, waitMs: TARGET_WAIT_MS.afterFailure };
  return (await readWayBack(cluster, asked, advice)).warnings;
}

/** For a rollback that has nothing to do, because the failed release was undone. */
export const afterUndoneRelease = (
  cluster: Cluster,
  release: Release | undefined,
): Promise<readonly string[]> => afterFailedRelease(cluster, release, steps);

/** Refers to the dry run of the same rollback, although the point may belong to an older release. */
export const beforeRollback = (cluster: Cluster, { stack, number }: Release): Promise<Answer> =>
  readWayBack(cluster, { stack, number, waitMs: TARGET_WAIT_MS.beforeRollback }, () =>
    referralText(stack, number),
  );

export function forDryRun(
  cluster: Cluster,
  { stack, number }: Release,
  rollbackFlags: readonly string[] = [],
): Promise<Answer> {
  const advice: Advice = (_, way) =>
    way.release === number || way.release === 0
      ? steps(stack, way, rollbackFlags)
      : `Its data belongs to release ${way.release}, not to release ${number}. ${steps(stack, way, rollbackFlags)}`;
  return readWayBack(cluster, { stack, number, waitMs: TARGET_WAIT_MS.unhurried }, advice);
}
