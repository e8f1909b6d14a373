/** Backups and standby copies that have failed or are overdue, and moves that have failed or are stuck. */
import { hostMs } from '../../../../shared/kit/env.ts';
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { DEFAULT_DRILL_TIMEOUT_MS } from '../../../../shared/model/backups/backups.ts';
import { engineOutageOf } from '../../../../shared/model/nodes/engine-outage.ts';
import { failoverReport } from '../../../../shared/model/data/failover-mismatch.ts';
import { isRestarting, NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { durationMs, millisOf } from '../../../../shared/model/time.ts';
import { hostDate } from '../../../../shared/model/host-time.ts';
import {
  CANCELED,
  longStopText,
  newestCopyOf,
  operationText,
  operationVerb,
  pendingFailoverText,
  undoWarning,
} from '../../../../shared/model/data/volume-moves.ts';
import {
  divergedDoubt,
  doubtText,
  unconfirmedDoubt,
} from '../../../../shared/model/data/volume-place.ts';
import {
  type VolumeFailure,
  VolumeOperationCause,
  VolumeOperationStep,
  type VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import { isReadOnly } from '../../../workloads/volumes/backups/hold.ts';
import { backupCommand } from '../../../workloads/volumes/backups/members.ts';
import { targetNamed } from '../../../workloads/volumes/backups/stored.ts';
import { isCopyObstacle } from '../../../workloads/volumes/moves/copy-failure.ts';
import { slotsOf } from '../../../workloads/volumes/moves/groups.ts';
import { haltProgressOf } from '../../../workloads/volumes/moves/stack-halt.ts';
import type { Stored } from '../../../cluster/store/record-kind.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import {
  awaitsAfterRestore,
  backupHealthOf,
  drillHealthOf,
} from '../../../workloads/volumes/backup-state.ts';
import {
  causeToMove,
  isVolumeLost,
  remainingCopies,
  usableCopy,
} from '../../../workloads/volumes/moves/wishes.ts';
import { settingsOf, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { configuredMs } from '../../../workloads/volumes/untracked.ts';
import type { StoreContext } from '../context.ts';
import { protectionProblems, stackOfServices } from './protections.ts';
import { unknownCopyProblems } from './unknown-copies.ts';
import { withGroups } from './volume-groups.ts';
import type { Found, ProblemSource, SourceReport } from '../source.ts';
import {
  checkText,
  isFailing,
  leaseOf,
  openChecksOf,
  recentFailoverOf,
} from '../../../../shared/model/data/volume-failover.ts';
import { knownVolumes } from '../../../workloads/volumes/known-volumes.ts';
import { titleAmong, withTitles } from '../../../../shared/model/data/volume-titles.ts';
import { anonymousMounts } from '../../../workloads/volumes/node-data/kept-volumes.ts';
import { restoreAdvice } from '../../../../shared/model/data/restore-advice.ts';
import { isAlive } from '../../../../shared/model/states.ts';
import { GRACE_MS, RECENT_MS } from '../windows.ts';

/** In addition to two intervals, for a copy that takes longer than a short interval. */
const COPY_GRACE_MS = 5 * 60_000;
/** In addition to its timeout, because scheduled drills run one at a time. */
const DRILL_GRACE_MS = 6 * 3_600_000;
/** Longer than an upgrade, and shorter than the shortest lease. */
const STOPPED_MS = 15_000;
const STUCK_MS = 5 * 60_000;
/** For the problems that time alone opens or closes. */
const REREAD_MS = 5000;

type Volume = Stored<VolumeRecord>;
type Finding = Pick<Found, 'code' | 'reason' | 'command' | 'occurrence' | 'lastSeenMs'> & {
  readonly sinceMs: number;
};

/** Not an age, which would change the problem at every read. */
const minuteText = (ms: number): string =>
  `${new Date(ms).toISOString().slice(0, 16).replace('T', ' ')} UTC`;

const lastText = (what: string, ms: number | undefined): string =>
  ms === undefined ? `there is no ${what} yet` : `the last ${what} is from ${minuteText(ms)}`;

const failureText = ({ error, count }: VolumeFailure): string =>
  count > 1 ? `${error} (${count} failures in a row)` : error;

function* ofBackups(view: View, volume: Volume, nowMs: number): Iterable<Finding> {
  const health = backupHealthOf(view, volume);
  if (health === undefined) return;
  // A read-only target and an unfinished restore have problems of their own, which "backup create" would not solve.
  const target = targetNamed(view, health.target);
  if (target && isReadOnly(view, target)) return;
  const { failure, isRetried, dueMs, overdueMs = Infinity, lastSuccessMs } = health;
  const command = backupCommand(view, volume);
  if (failure !== undefined) {
    const sinceMs = millisOf(failure.since);
    const lastSeenMs = isRetried ? millisOf(failure.at) : undefined;
    yield { code: 'backup-failed', sinceMs, lastSeenMs, reason: failureText(failure), command };
  }
  if (awaitsAfterRestore(view, volume)) return;
  if (dueMs !== undefined && nowMs >= overdueMs) {
    const reason = `a backup was due at ${minuteText(dueMs)}; ${lastText('backup', lastSuccessMs)}`;
    yield { code: 'backup-overdue', sinceMs: overdueMs, reason, command };
  }
}

function* ofDrills(view: View, volume: Volume, nowMs: number): Iterable<Finding> {
  const { proof, failure, dueAt } = drillHealthOf(view, volume);
  const command = skeinCommand('backup', 'drill', volume.value.name);
  const timeout = settingsOf(view, volume.value)?.backup?.drill?.timeout;
  const overdueMs =
    millisOf(dueAt) + durationMs(timeout, DEFAULT_DRILL_TIMEOUT_MS) + DRILL_GRACE_MS;
  if (failure !== undefined) {
    const reason = `its restore drill has failed: ${failureText(failure)}`;
    yield { code: 'drill-failed', sinceMs: millisOf(failure.since), reason, command };
  } else if (dueAt !== undefined && nowMs >= overdueMs) {
    const last = lastText('proven restore', proof && millisOf(proof.at));
    const reason = `a restore drill was due at ${minuteText(millisOf(dueAt))}; ${last}`;
    yield { code: 'drill-overdue', sinceMs: overdueMs, reason, command };
  }
}

function* ofCopies(view: View, { value: record }: Volume, nowMs: number): Iterable<Finding> {
  const copies = settingsOf(view, record)?.copies;
  if (copies === undefined || copies.count === 0 || record.state === VolumeRecordState.NEW) return;
  const { name, copyFailure: failure } = record;
  const command = skeinCommand('volume', 'inspect', name);
  if (failure !== undefined) {
    const sinceMs = millisOf(failure.since);
    const isRetried =
      !isCopyObstacle(failure) && record.standbys.some(({ failingSince }) => failingSince);
    const lastSeenMs = isRetried ? millisOf(failure.at) : undefined;
    // The restart of either node cuts an attempt, and the next one follows within a minute.
    if (!isRetried || failure.count > 1)
      yield { code: 'copy-failed', sinceMs, lastSeenMs, reason: failureText(failure), command };
  }
  const capturedAt = newestCopyOf(record)?.capturedAt;
  const lastMs = capturedAt && hostDate(capturedAt).getTime();
  const fromMs = Math.max(millisOf(record.since), lastMs ?? configuredMs(view, record));
  const sinceMs = fromMs + 2 * durationMs(copies.every) + COPY_GRACE_MS;
  if (nowMs >= sinceMs) {
    yield { code: 'copy-overdue', sinceMs, reason: lastText('standby copy', lastMs), command };
  }
}

/** A service that is deployed again, or a restart of Docker, fails a check for a moment. */
function* ofStandbys(_view: View, { value: record }: Volume, nowMs: number): Iterable<Finding> {
  const failed = openChecksOf(record).filter((check) => isFailing(check, nowMs, GRACE_MS));
  if (failed.length === 0) return;
  yield {
    code: 'standby-unusable',
    sinceMs: Math.min(...failed.map(({ since }) => millisOf(since))),
    reason: `its tasks could not start on its standby: ${failed.map(checkText).join('; ')}`,
    command: skeinCommand('volume', 'inspect', record.name),
  };
}

/** After a deploy, a standby gets time to pull the new image. */
const isPulling = (record: VolumeRecord, nowMs: number): boolean =>
  openChecksOf(record).some((check) => !isFailing(check, nowMs));

/** A volume that no service uses does not fail over. */
const isUsed = (view: View, volume: Volume): boolean => slotsOf(view, volume).length > 0;

function recoveryCommand(view: View, record: VolumeRecord): string {
  if (usableCopy(view, record)) return skeinCommand('volume', 'failover', record.name);
  // A node that comes back has newer data than a backup.
  if (remainingCopies(view, record).length > 0) return skeinCommand('node', 'ls');
  return settingsOf(view, record)?.backup === undefined
    ? skeinCommand('volume', 'inspect', record.name)
    : skeinCommand(...restoreAdvice(record, knownVolumes(view)).command);
}

function* ofFailover(view: View, volume: Volume, nowMs: number): Iterable<Finding> {
  const { value: record } = volume;
  const { name, failoverObstacle: obstacle, operation } = record;
  const done = recentFailoverOf(record, nowMs);
  if (done !== undefined) {
    const command = skeinCommand('volume', 'confirm', name);
    yield {
      code: 'failed-over',
      occurrence: millisOf(done.at),
      sinceMs: millisOf(done.at),
      reason: failoverReport(record, done, knownVolumes(view), [...anonymousMounts(view).values()]),
      command,
    };
  }
  if (obstacle === undefined || operation?.error === '' || !isUsed(view, volume)) return;
  const sinceMs = millisOf(obstacle.since);
  if (isVolumeLost(view, record)) {
    if (leaseOf(record)?.writerRuns === true) return;
    // After a restore of the cluster, "volume-unconfirmed" says what to do.
    if (record.unconfirmed !== undefined && !usableCopy(view, record)) return;
    const warning = undoWarning(record);
    const reason = `it does not fail over automatically: ${obstacle.error}${warning && `. ${warning}`}`;
    yield { code: 'failover-blocked', sinceMs, reason, command: recoveryCommand(view, record) };
  } else if (nowMs >= sinceMs + GRACE_MS && !isPulling(record, nowMs)) {
    const reason = `it would not fail over automatically: ${obstacle.error}`;
    yield {
      code: 'failover-unready',
      sinceMs: sinceMs + GRACE_MS,
      reason,
      command: skeinCommand('volume', 'inspect', name),
    };
  }
}

/** What becomes of a volume whose node's disk has failed, or whose node's Skein or Docker is away. */
function* ofHome(view: View, volume: Volume, nowMs: number): Iterable<Finding> {
  const { value: record } = volume;
  const node = view.nodes.get(record.home?.nodeId ?? '');
  if (node === undefined || record.state !== VolumeRecordState.BOUND) return;
  const { name, home } = record;
  const host = `node ${home?.hostname ?? ''}`;
  const changedMs = millisOf(node.meta.updatedAt);
  const inspect = skeinCommand('volume', 'inspect', name);
  const outage = engineOutageOf(node.description);
  if (outage?.isDisk === true) {
    const pending = isUsed(view, volume) ? pendingFailoverText(record) : undefined;
    const isManual = pending === undefined && usableCopy(view, record) !== undefined;
    yield {
      code: 'volume-unreadable',
      sinceMs: changedMs,
      reason: `the disk of ${host} has failed: ${outage.reason}${pending ? `. ${pending}` : ''}`,
      command: isManual ? skeinCommand('volume', 'failover', name) : inspect,
    };
    return;
  }
  const isStopped =
    (isRestarting(node) && nowMs >= changedMs + STOPPED_MS) ||
    node.status.message === NODE_MESSAGE.notRestarted;
  if (leaseOf(record)?.writerRuns === true && (isStopped || !isAlive(node))) {
    const capturedAt = newestCopyOf(record)?.capturedAt;
    const last = lastText('copy', capturedAt && hostDate(capturedAt).getTime());
    const program = outage === undefined ? 'Skein' : 'Docker';
    const reason = `its standby is getting old: ${last}. Its tasks still run on ${host}, so it does not fail over, but nothing is copied until ${program} works there again`;
    yield { code: 'standby-stale', sinceMs: changedMs, reason, command: inspect };
    return;
  }
  const effect = longStopText(record);
  if (!isStopped || effect === undefined || !isUsed(view, volume)) return;
  const reason = `Skein is stopped on ${host}, where its tasks may still accept writes. ${effect}. Start Skein there`;
  yield { code: 'failover-pending', sinceMs: changedMs, reason, command: inspect };
}

const KEPT_BY_DRAIN =
  'Its tasks stay on the drained node. Drain it again, with --leave-volumes to stop them, or make it active';

function* ofMoves(view: View, volume: Volume, nowMs: number): Iterable<Finding> {
  const { value: record } = volume;
  const { name, operation, outcome } = record;
  const command = skeinCommand('volume', 'inspect', name);
  if (operation !== undefined) {
    // Copying takes as long as the data needs, and the tasks run meanwhile.
    const isCopying = operation.step === VolumeOperationStep.COPYING && operation.error === '';
    const sinceMs = millisOf(operation.stepAt ?? operation.startedAt) + STUCK_MS;
    if (isCopying || nowMs < sinceMs) return;
    const reason = operationText(record, haltProgressOf(view, record));
    yield { code: 'move-stuck', sinceMs, reason, command };
  } else if (outcome !== undefined && outcome.error !== '' && outcome.error !== CANCELED) {
    const sinceMs = millisOf(outcome.at);
    const isListed =
      outcome.cause === VolumeOperationCause.USER
        ? nowMs - sinceMs < RECENT_MS
        : causeToMove(view, volume) !== undefined;
    const advice =
      outcome.cause === VolumeOperationCause.DRAIN && outcome.gaveUp ? `. ${KEPT_BY_DRAIN}` : '';
    const reason = `cannot ${operationVerb(outcome)} the volume: ${outcome.error}${advice}`;
    if (isListed) yield { code: 'move-failed', sinceMs, reason, command };
  }
}

function* ofPlace(view: View, { value: record }: Volume): Iterable<Finding> {
  // A restore or failover is about to settle it.
  if (record.operation !== undefined) return;
  const volumes = () => knownVolumes(view);
  const doubts = [
    [
      'volume-unconfirmed',
      unconfirmedDoubt(record, isVolumeLost(view, record), volumes),
      record.unconfirmed,
    ],
    ['volume-diverged', divergedDoubt(record, volumes), record],
  ] as const;
  for (const [code, doubt, dated] of doubts) {
    if (doubt === undefined) continue;
    const { command } = doubt;
    const reason = doubtText(doubt);
    yield { code, sinceMs: millisOf(dated?.since), reason, command: skeinCommand(...command) };
  }
}

/** The stack of the services that use the volume, if they are all in one. Its tokens see the volume's problems and metrics. */
export function stackOfUsers(view: View, { users }: VolumeRecord): string | undefined {
  return stackOfServices(
    view,
    users.map(({ service }) => service),
  );
}

/** Schedules follow the host's clock. */
const SCHEDULED = new Set([ofBackups, ofDrills, ofCopies]);

const problemsOf = (view: View, volume: Volume, clocks: StoreContext): Found[] =>
  [ofPlace, ...SCHEDULED, ofStandbys, ofFailover, ofHome, ofMoves]
    .flatMap((find) => [
      ...find(view, volume, SCHEDULED.has(find) ? hostMs(clocks) : clocks.nowMs()),
    ])
    .map((finding) => ({
      ...finding,
      kind: 'volume',
      objectId: volume.id,
      name: volume.value.name,
      stack: stackOfUsers(view, volume.value),
    }));

function titled(view: View, all: readonly Found[]): readonly Found[] {
  const mounts = [...anonymousMounts(view).values()];
  return all.map((found) => {
    const title = titleAmong(found.name, mounts);
    return {
      ...found,
      ...(title !== found.name && { title }),
      reason: withTitles(found.reason, mounts),
    };
  });
}

export class VolumeProblems implements ProblemSource {
  readonly subject = 'the volumes';
  readonly ignoresTasks = true;
  readonly hasStacks = true;
  readonly notInConditions = true;
  readonly #context: StoreContext;
  #report: SourceReport = { found: [] };
  #againMs = -Infinity;

  constructor(context: StoreContext) {
    this.#context = context;
  }

  onChanges(changes: readonly Change[]): void {
    if (changes.some(({ kind }) => kind !== 'task')) this.#againMs = -Infinity;
  }

  read(): SourceReport {
    const nowMs = this.#context.nowMs();
    if (nowMs < this.#againMs) return this.#report;
    const found = this.#context.store.view((view) =>
      titled(view, [
        ...withGroups(
          view,
          volumeRecords.all(view).flatMap((volume) => problemsOf(view, volume, this.#context)),
        ),
        ...protectionProblems(view, nowMs),
        ...unknownCopyProblems(view),
      ]),
    );
    this.#againMs = nowMs + REREAD_MS;
    return (this.#report = { found });
  }
}
