/** Keeps checking that a volume's tasks could start on its standbys, and looks for a node that passes if one fails (VMOV20, VMOV21). */
import { backoffMs } from '../../../../shared/kit/backoff.ts';
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { durationMs, timestampOf } from '../../../../shared/model/time.ts';
import { isFailing } from '../../../../shared/model/data/volume-failover.ts';
import { isAlive } from '../../../../shared/model/states.ts';
import { printable } from '../../../../shared/restic/output.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { VolumeJobStatusState } from '../../../../shared/wire/gen/volume_jobs.ts';
import { StartCheck, StartCheckState } from '../../../../shared/wire/gen/volume_records.ts';
import { groupOf, type Volume } from '../../../workloads/volumes/moves/groups.ts';
import { mayStayBehind } from '../../../workloads/volumes/node-data/kept-volumes.ts';
import {
  checkOn,
  currentChecks,
  digestOf,
  tasksToCheck,
  whyNotPassed,
} from '../../../workloads/volumes/moves/start-checks.ts';
import { isVolumeLost } from '../../../workloads/volumes/moves/wishes.ts';
import {
  failoverOf,
  placeOf,
  settingsOf,
  volumeRecords,
} from '../../../workloads/volumes/stored.ts';
import { type Action, after, type Context, NOTHING } from './context.ts';
import { bytesOf, findTarget, isRefusal, otherNodes, whyUnfit } from './targets.ts';

const { CHECKING, PASSED, FAILED } = StartCheckState;

/** No event announces that a node has run out of resources, or that a check is due. */
const CHECK_MS = 10_000;
/** A node that has the images passes sooner than this. */
const LOCAL_MS = 10_000;
/** A check that has passed is repeated as often as the copies, within these limits. It asks no registry. */
const REPEAT = { minMs: 20_000, maxMs: 5 * 60_000 } as const;
/** A check that has failed may ask a registry with a rate limit. */
const RETRY = { firstMs: 10_000, maxMs: 5 * 60_000 } as const;
/** Of a node that is no standby. */
const SPARE_RETRY = { firstMs: 10_000, maxMs: 30 * 60_000 } as const;
/** The longest interval while the home is lost, when a failover depends on the result. */
const LOST_MS = 30_000;
/** A restart of Docker is no reason to copy a whole volume to another node. */
const REPLACE_AFTER_MS = 30_000;

/** The volumes of a task that have copies. They store the same checks. */
type Subject = Context & {
  readonly first: Volume;
  readonly volumes: readonly Volume[];
  readonly digest: string;
};

/** Whether a standby on this node should make way for a node that passes. */
export function isUnable({ env }: Context, { value }: Volume, nodeId: string): boolean {
  const check = checkOn(value.startChecks, nodeId);
  return check !== undefined && isFailing(check, env.nowMs(), REPLACE_AFTER_MS);
}

/** Completes "node NAME ..." for a node that is not known to be able to start the tasks. */
export function unlessPassed(
  { view }: Context,
  volume: Volume,
): (node: Node) => string | undefined {
  const checks = currentChecks(view, volume);
  return ({ id }) => whyNotPassed(checkOn(checks, id));
}

const isStandby = ({ volumes }: Subject, { id }: Node): boolean =>
  volumes.some(({ value }) => value.standbys.some(({ place }) => place?.nodeId === id));

function intervalOf(subject: Subject, node: Node, failures: number): number {
  const { view, first } = subject;
  const everyMs = durationMs(settingsOf(view, first.value)?.copies?.every);
  const isOwn = isStandby(subject, node);
  const ms =
    failures === 0
      ? Math.min(Math.max(everyMs, REPEAT.minMs), REPEAT.maxMs)
      : backoffMs(isOwn ? RETRY : SPARE_RETRY, failures - 1);
  return isOwn && isVolumeLost(view, first.value) ? Math.min(ms, LOST_MS) : ms;
}

/** The next version of the node's check. */
function nextCheck(subject: Subject, node: Node): StartCheck {
  const { env, reports, first, volumes, digest } = subject;
  const nowMs = env.nowMs();
  const now = timestampOf(nowMs);
  const stored = checkOn(first.value.startChecks, node.id);
  const known = stored?.digest === digest ? stored : undefined;
  const fresh = StartCheck.create({ place: placeOf(node), digest, since: now });
  const turn = (state: StartCheckState, error = ''): StartCheck => ({
    ...(known ?? fresh),
    state,
    error,
    since: known?.state === state ? known.since : now,
  });
  if (known !== undefined && !isAlive(node)) return known;
  const unfit = isAlive(node) ? whyUnfit(subject, volumes, node) : undefined;
  if (unfit !== undefined) return { ...turn(FAILED, unfit), jobId: '' };
  if (known === undefined || known.jobId === '') return { ...fresh, jobId: env.newId() };
  const status = reports.statusOf(node.id, known.jobId);
  if (status === undefined) return known;
  if (status.state === VolumeJobStatusState.RUNNING)
    return known.state === PASSED && nowMs - status.sinceMs >= LOCAL_MS ? turn(CHECKING) : known;
  const hasPassed = status.state === VolumeJobStatusState.DONE;
  const failures = hasPassed ? 0 : known.failures + 1;
  const ended = hasPassed
    ? turn(PASSED)
    : turn(FAILED, `cannot run the task: ${printable(status.error).toWellFormed()}`);
  if (nowMs - status.sinceMs < intervalOf(subject, node, failures)) return ended;
  return { ...ended, jobId: env.newId(), isRepeat: true, failures };
}

/** The checks of other nodes: those that have failed, and that of the best node that has not. */
function spareChecks(subject: Subject, nodes: readonly Node[]): readonly StartCheck[] {
  const { env, reports, first, volumes } = subject;
  const begun = nodes
    .filter(({ id }) => checkOn(first.value.startChecks, id)?.digest === subject.digest)
    .map((node) => nextCheck(subject, node));
  const failed = begun.filter((check) => isFailing(check, env.nowMs()));
  const bytes = volumes.reduce((sum, volume) => sum + bytesOf(subject, volume), 0);
  const isAutomatic = failoverOf(subject.view, first.value) !== undefined;
  const best = findTarget(subject, {
    volumes,
    sourceId: first.value.standbys[0]?.place?.nodeId,
    candidates: nodes.filter(({ id }) => checkOn(failed, id) === undefined),
    needs: () => ({ program: 'rsync', bytes }),
    penalty: ({ id }) => {
      const { freeBytes = 0, keepsLeases = false } = reports.abilitiesOf(id) ?? {};
      const cannotReplace = freeBytes < 2.2 * bytes || (isAutomatic && !keepsLeases);
      return 2 * Number(cannotReplace) + Number(checkOn(begun, id) === undefined);
    },
  });
  // After an election, nodes take a moment to report.
  if (isRefusal(best)) return best.isBrief ? begun : failed;
  const chosen = nodes.filter(({ id }) => id === best.place.nodeId);
  return [...failed, ...chosen.map((node) => checkOn(begun, node.id) ?? nextCheck(subject, node))];
}

function checksOf(subject: Subject): readonly StartCheck[] {
  const { view, env, first } = subject;
  const nodes = otherNodes(view, first);
  const standbys = nodes.filter((node) => isStandby(subject, node));
  const checks = standbys.map((node) => nextCheck(subject, node));
  const able = checks.filter((check) => !isFailing(check, env.nowMs()));
  const count = settingsOf(view, first.value)?.copies?.count ?? 0;
  // An automatic failover sends the copy of a paused standby to another node.
  const needsSpare =
    able.length < Math.min(count, checks.length) ||
    (failoverOf(view, first.value) !== undefined &&
      standbys.some((node) => isAlive(node) && !isAvailable(node)));
  const others = nodes.filter((node) => !standbys.includes(node));
  return [...checks, ...(needsSpare ? spareChecks(subject, others) : [])].toSorted((a, b) =>
    (a.place?.nodeId ?? '') < (b.place?.nodeId ?? '') ? -1 : 1,
  );
}

function storing(volumes: readonly Volume[], startChecks: readonly StartCheck[]): Action {
  const stale = volumes.filter(({ value }) => !deepEqual(value.startChecks, startChecks));
  if (stale.length === 0) return NOTHING;
  return {
    write: (tx) => {
      for (const { id, value } of stale.flatMap((each) => volumeRecords.get(tx, each.id) ?? []))
        volumeRecords.update(tx, id, { ...value, startChecks });
    },
  };
}

/** Of the volumes of a task that have standbys, the one with the lowest id acts, unless it may stay behind. */
export function checkStandbys(context: Context, volume: Volume): Action {
  const { view } = context;
  if (volume.value.standbys.length === 0) return storing([volume], []);
  const volumes = groupOf(view, volume)
    .filter(({ value }) => value.standbys.length > 0)
    .toSorted(
      (a, b) => Number(mayStayBehind(view, a.value)) - Number(mayStayBehind(view, b.value)),
    );
  const again = after(context, CHECK_MS);
  if (volumes[0]?.id !== volume.id) return again;
  const digest = digestOf(tasksToCheck(view, volume));
  return {
    ...storing(volumes, checksOf({ ...context, first: volume, volumes, digest })),
    ...again,
  };
}
