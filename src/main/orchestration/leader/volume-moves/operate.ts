/** Gathers the facts about an operation, and writes the step that follows from them. */
import { hostMs } from '../../../../shared/kit/env.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { isWithinNode, operationVerb } from '../../../../shared/model/data/volume-moves.ts';
import { positionOfSource } from '../../../../shared/model/data/data-order.ts';
import { takesUnknownCopy } from '../../../../shared/model/data/unknown-copies.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import { VolumeJobStatusState } from '../../../../shared/wire/gen/volume_jobs.ts';
import {
  type VolumeOperation,
  VolumeOperationCause,
  VolumeOperationKind,
  VolumeOperationStep,
  type VolumePlace,
  type VolumeRecord,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Stored } from '../../../cluster/store/record-kind.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { backedUpAt } from '../../../workloads/volumes/backup-state.ts';
import { afterTakingCopy } from '../../../workloads/volumes/backups/unknown.ts';
import { isSameMachine } from '../../../workloads/volumes/machines.ts';
import { allowsMove } from '../../../workloads/volumes/moves/begin.ts';
import {
  isBoundTo,
  membersOf,
  partsOf,
  slotsOfAll,
  writersOn,
} from '../../../workloads/volumes/moves/groups.ts';
import type { KnownStatus } from '../../../workloads/volumes/moves/job-board.ts';
import { checkJobId, pullJobId, stepJobId } from '../../../workloads/volumes/moves/jobs.ts';
import { haltedTasksOf } from '../../../workloads/volumes/moves/stack-halt.ts';
import {
  calledOff,
  committed,
  failed,
  finished,
  isInPlace,
  type Operated,
  type Transition,
  withLastCopyKept,
  withUnusedCopiesKept,
} from '../../../workloads/volumes/moves/transitions.ts';
import { causeToMove, isVolumeLost } from '../../../workloads/volumes/moves/wishes.ts';
import { writeTransition } from '../../../workloads/volumes/moves/write.ts';
import { awaitsTurn, beginCopying, POLL_MS, routeOf } from './choose.ts';
import { type Action, after, type Context, NOTHING, partyOf } from './context.ts';
import { type Decision, type Facts, type JobState, nextStep } from './core/next-step.ts';
import { damageOf } from './damaged-copies.ts';
import { servicesOnTrial } from './trial.ts';
import { migrationsSince } from '../../../workloads/volumes/restored-data.ts';
import { failoverOf } from '../../../workloads/volumes/stored.ts';
import { attachRestored } from '../../../workloads/volumes/node-data/restored.ts';
import { isLiveInterim } from '../../../workloads/volumes/node-data/attach.ts';
import { isRestore } from '../../../../shared/model/backups/volume-rewinds.ts';
import { hasEnded, isDead, isDrained, isWanted } from '../../../../shared/model/states.ts';

const { MOVE, FAILOVER, RESTORE } = VolumeOperationKind;
const { COPYING, STOPPING, SWAPPING } = VolumeOperationStep;

/** No event announces that a node has been silent for too long. */
const CHECK_MS = 5000;

const NOTHING_TO_PULL: JobState = { state: VolumeJobStatusState.DONE, error: '', sinceMs: 0 };

type Members = readonly Stored<Operated>[];

function whyVoid(view: View, { value }: Stored<Operated>): string | undefined {
  const { operation, epoch, mode, home } = value;
  const expected = operation.step === SWAPPING ? operation.target : operation.from;
  const isMoved = expected !== undefined && !isSame(view, expected, home);
  if (epoch !== operation.epoch || isMoved) return 'other data was declared to be the volume';
  const isMove = operation.kind === MOVE && operation.step !== SWAPPING;
  return isMove && !allowsMove(mode, isWithinNode(operation)) ? 'its mode was changed' : undefined;
}

const isSame = (view: View, a: VolumePlace | undefined, b: VolumePlace | undefined): boolean =>
  a !== undefined && b !== undefined && isSameMachine(view, b.nodeId, a.nodeId);

/** Whether an automatic failover has lost the takeover that keeps the home fenced (LEASE6). */
const isWithdrawn = (view: View, { value }: Stored<Operated>): boolean =>
  value.operation.takeoverId !== '' &&
  (value.operation.takeoverId !== value.lease?.takeoverId || failoverOf(view, value) === undefined);

function whyNeedless(view: View, members: Members, operation: VolumeOperation): string | undefined {
  if (operation.kind === FAILOVER && !operation.isRevert) {
    const back = members.find(
      ({ value }) => value.unswapped === undefined && !isVolumeLost(view, value),
    );
    if (back !== undefined) return `node ${back.value.home?.hostname ?? ''} is back with the data`;
    return members.some((member) => isWithdrawn(view, member))
      ? 'its old node may no longer be fenced'
      : undefined;
  }
  if (operation.cause === VolumeOperationCause.USER) return undefined;
  return members.some((member) => causeToMove(view, member) !== undefined)
    ? undefined
    : 'it no longer has to leave its node';
}

/** Also the tasks of removed services, and those that only a drain has told to stop (VMOV3). */
function haveTasksStopped(view: View, members: Members): boolean {
  const isBound = (row: TaskRow): boolean => members.some(({ id }) => isBoundTo(view, row, id));
  const isEnding = (row: TaskRow): boolean =>
    !isWanted(row) || view.services.get(row.serviceId) === undefined;
  const writers = members.flatMap(({ value: { name, home, operation } }) => [
    ...writersOn(view, home?.nodeId ?? '', name),
    // The target may have been the home a moment ago.
    ...writersOn(view, operation.target?.nodeId ?? '', name).filter(isEnding),
  ]);
  const ofSlots = slotsOfAll(view, members).flatMap(({ service, slot }) =>
    view.tasks.bySlot(service.id, slot),
  );
  const stacks = new Set(members.map(({ value }) => value.operation.stack));
  return [
    ...[...stacks].flatMap((stack) => haltedTasksOf(view, stack)),
    ...writers.filter((row) => isEnding(row) || isBound(row)),
    ...ofSlots.filter(isBound),
  ].every(
    (row) =>
      row.state < TaskState.ASSIGNED ||
      hasEnded(row) ||
      (isEnding(row) && isDead(view.nodes.get(row.nodeId))),
  );
}

/** Whether a task still runs without the anonymous volume that the commit has given its slot (ANON25). */
const hasInterimTasks = (view: View, members: Members): boolean =>
  slotsOfAll(view, members)
    .flatMap(({ service, slot }) => view.tasks.bySlot(service.id, slot))
    .filter(isLiveInterim)
    .some((row) => members.some(({ id }) => isBoundTo(view, row, id)));

/** Of the copy that a failover uses. */
const checkOf = ({ reports }: Context, operation: VolumeOperation): KnownStatus | undefined =>
  operation.kind === FAILOVER && operation.step === COPYING
    ? reports.statusOf(operation.source?.nodeId ?? '', checkJobId(operation))
    : undefined;

function factsOf(context: Context, members: Members, operation: VolumeOperation): Facts {
  const { view, env, reports } = context;
  const { source, target } = operation;
  const jobId = stepJobId(operation);
  return {
    nowMs: env.nowMs(),
    voidBecause: members.map((member) => whyVoid(view, member)).find(Boolean),
    needlessBecause: whyNeedless(view, members, operation),
    source:
      source === undefined || isInPlace(operation) ? undefined : partyOf(context, source, jobId),
    target: partyOf(context, target, jobId),
    isTargetDrained:
      operation.undoes === undefined &&
      !isWithinNode(operation) &&
      isDrained(view.nodes.get(target?.nodeId ?? '')),
    pull: isWithinNode(operation)
      ? NOTHING_TO_PULL
      : reports.statusOf(target?.nodeId ?? '', pullJobId(operation)),
    check: checkOf(context, operation),
    damage: damageOf(members, checkOf(context, operation))?.error,
    haveTasksStopped: () => haveTasksStopped(view, members),
  };
}

type Change = Exclude<Decision, { readonly do: 'wait' | 'choose' }>;

/** Unless the volume is lost, its own data is set aside, and has every write that a copy has. */
function withEndangeredCopiesKept({ view }: Context, record: Operated): VolumeRecord {
  if (isRestore(record.operation))
    return isVolumeLost(view, record) ? withLastCopyKept(record) : record;
  return record.operation.kind === FAILOVER ? withUnusedCopiesKept(record) : record;
}

function transitionOf(
  context: Context,
  members: Members,
  member: Stored<Operated>,
  decision: Change,
): Transition {
  const { id, value } = member;
  const { view, env, reports } = context;
  const { operation, home } = value;
  const { target, from } = operation;
  const nowMs = env.nowMs();
  const changed = (change: Partial<VolumeOperation>): Transition => ({
    record: { ...value, operation: { ...operation, ...change } },
  });
  const status = reports.statusOf(target?.nodeId ?? '', stepJobId(operation));
  const filled = status?.filled.find(({ recordId }) => recordId === id)?.bytes;
  switch (decision.do) {
    case 'advance':
      return changed({
        step: decision.step,
        stepAt: timestampOf(nowMs),
        bytes: filled ?? operation.bytes,
        ...(decision.step === STOPPING && { services: servicesOnTrial(view, operation) }),
      });
    case 'suspend':
      return changed({ error: decision.error });
    case 'repeat':
      return changed({
        round: operation.round + 1,
        error: operation.step === SWAPPING ? operation.error : '',
      });
    case 'commit': {
      const leavesData =
        view.nodes.get(home?.nodeId ?? '') !== undefined && !isSame(view, home, target);
      const record = { ...withEndangeredCopiesKept(context, value), operation };
      const undoesMigration =
        operation.kind === FAILOVER &&
        migrationsSince(view, value, positionOfSource(value)).length > 0;
      return committed(record, {
        leavesData,
        undoesMigration,
        bytes: filled ?? operation.bytes,
        backupAt: backedUpAt(view, member),
        nowMs,
        hostNowMs: hostMs(env),
      });
    }
    case 'finish':
      return finished(value, { replacedBytes: filled, wasHome: isSame(view, from, target), nowMs });
    case 'fail': {
      const damage = damageOf(members, checkOf(context, operation));
      return failed(damage?.recordOf(member, nowMs) ?? value, decision.error, nowMs);
    }
    case 'call off':
      break;
  }
  return calledOff(value, decision.error, nowMs);
}

/** One transaction. That of a `commit` has all parts, and is where a restore takes effect. */
function carryOut(context: Context, members: Members, decision: Change): Action {
  const transitions = partsOf(members).flatMap((part) =>
    part.map((member) => [member.id, transitionOf(context, part, member, decision)] as const),
  );
  return {
    write: (tx) => {
      for (const [id, transition] of transitions)
        writeTransition(tx, id, transition, context.env.newId);
      for (const { id, value } of members) {
        if (decision.do === 'commit' && takesUnknownCopy(value))
          afterTakingCopy(tx, id, context.env.nowMs());
        if (decision.do === 'commit' && value.operation.kind === RESTORE)
          attachRestored(tx, value, context.env);
        logEnd(context, value, decision);
      }
    },
  };
}

function logEnd({ log }: Context, { name, operation }: Operated, decision: Change): void {
  const fields = { volume: name, node: operation.target?.hostname };
  if (decision.do === 'finish')
    log.info(fields, 'a volume has its data on a new node or from a copy');
  if (decision.do === 'fail' || decision.do === 'call off')
    log.warn({ ...fields, reason: decision.error }, `cannot ${operationVerb(operation)} a volume`);
}

/**
 * After the commit, an adopt or a reset ends the operation only for its own volume. The others have their new home,
 * where a task would find other data or none without the swap. They get a new job, which lacks that volume (VMOV142).
 */
function callOffVoid(context: Context, part: Members, decision: Change): Action {
  const ended = part.filter((member) => whyVoid(context.view, member) !== undefined);
  if (ended.length === 0) return carryOut(context, part, decision);
  const rest = part.filter((member) => !ended.includes(member));
  const actions = [carryOut(context, ended, decision), carryOut(context, rest, { do: 'repeat' })];
  return {
    write: (tx) => {
      for (const { write } of actions) write?.(tx);
    },
  };
}

/**
 * Carries out what one part has decided (BAK40). Until the commit, the parts advance only together, and the failure
 * of one ends all. Afterwards each swaps by itself, and the stack stays stopped until the last has done so.
 */
function coordinate(
  context: Context,
  part: Members,
  operation: VolumeOperation,
  decision: Change,
): Action {
  if (operation.step === SWAPPING && decision.do === 'call off')
    return callOffVoid(context, part, decision);
  const all = membersOf(context.view, operation.id);
  if (operation.step === SWAPPING || all.length === part.length)
    return carryOut(context, part, decision);
  if (decision.do === 'fail' || decision.do === 'call off') {
    const names = part.map(({ value }) => value.name).join(', ');
    const error = `no volume was changed, because of ${names}: ${decision.error}`;
    return carryOut(context, all, { ...decision, error });
  }
  const isUnanimous = partsOf(all).every((members) => {
    const own = members[0]?.value.operation;
    return own !== undefined && nextStep(own, factsOf(context, members, own)).do === decision.do;
  });
  return isUnanimous ? carryOut(context, all, decision) : after(context, CHECK_MS);
}

/** The member with the lowest id acts for its part. */
export function operate(context: Context, id: string, operation: VolumeOperation): Action {
  const members = membersOf(context.view, operation.id).filter(
    ({ value }) => value.operation.part === operation.part,
  );
  const [first] = members;
  if (first?.id !== id) return NOTHING;
  const decision = nextStep(operation, factsOf(context, members, operation));
  if (decision.do === 'wait')
    return { againMs: decision.untilMs ?? context.env.nowMs() + CHECK_MS };
  if (decision.do === 'finish' && hasInterimTasks(context.view, members))
    return after(context, POLL_MS);
  if (decision.do !== 'choose') return coordinate(context, members, operation, decision);
  // The service of a move that goes back is down, so the move does not queue.
  const takesTurns = operation.kind === MOVE && operation.undoes === undefined;
  if (takesTurns && awaitsTurn(context, first, members)) return after(context, POLL_MS);
  // The first volume's home counts, and one that a restore creates has none.
  const homeFirst = members.toSorted((a, b) => Number(!a.value.home) - Number(!b.value.home));
  const route = routeOf(context, homeFirst, operation);
  if (!('problem' in route)) return { write: (tx) => beginCopying(tx, context, members, route) };
  if ((route.isBrief || route.lacksSpace === true) && !context.hasWaited())
    return after(context, POLL_MS);
  return coordinate(context, members, operation, { do: 'fail', error: route.problem });
}
