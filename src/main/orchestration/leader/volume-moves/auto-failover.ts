/** Keeps the lease of a volume with automatic failover, and begins the failover or stores why it cannot (LEASE4 to LEASE7). */
import { hostMs } from '../../../../shared/kit/env.ts';
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { isHeld, NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import {
  durationMs,
  durationOf,
  durationText,
  isInFuture,
  millisOf,
  timestampOf,
} from '../../../../shared/model/time.ts';
import { hostAgeMs, hostDate, hostTimeText } from '../../../../shared/model/host-time.ts';
import { leaseOf, renewalMsOf } from '../../../../shared/model/data/volume-failover.ts';
import { CANCELED, operationTitle } from '../../../../shared/model/data/volume-moves.ts';
import { isAlive, isWanted } from '../../../../shared/model/states.ts';
import { printable } from '../../../../shared/restic/output.ts';
import {
  type VolumeFailoverSettings,
  type VolumeLease,
  VolumeOperationKind,
  type VolumePlace,
  type VolumeRecord,
  VolumeRecordState,
  type VolumeStandby,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Write } from '../../../cluster/store/controller.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { Ledger } from '../../../workloads/volumes/leases/core/ledger.ts';
import {
  whileHomeIsLost,
  whileHomeIsUp,
} from '../../../workloads/volumes/leases/core/next-lease.ts';
import { whyNotAutomatic, whyTooFewManagers } from '../../../workloads/volumes/leases/refusals.ts';
import { makeWay, startOperation } from '../../../workloads/volumes/moves/begin.ts';
import {
  failoverGroupOf,
  membersOf,
  optionalVolumesOf,
  slotsOfAll,
  type Volume,
} from '../../../workloads/volumes/moves/groups.ts';
import { checkOn, hasPassedCheck } from '../../../workloads/volumes/moves/start-checks.ts';
import { homeNodesOf, isVolumeLost } from '../../../workloads/volumes/moves/wishes.ts';
import { failoverOf, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { unlessPassed } from './check-standbys.ts';
import { hasReason, POLL_MS, type Route, routeOf } from './choose.ts';
import { type Action, after, type Context, NOTHING } from './context.ts';
import { currentCopiesOf, currentCopyOn, termsOf } from './lease-terms.ts';
import { hasRunningWriter, renewForWriters } from './running-writers.ts';
import { otherNodes, type Refusal } from './targets.ts';
import { isInFailedPool } from '../../../workloads/volumes/failed-pool.ts';

const { FAILOVER, MOVE } = VolumeOperationKind;

/** The polling interval. It is needed because no event fires when a copy becomes too old. */
const CHECK_MS = 10_000;
/** Retry delay after an automatic failover has failed. */
const RETRY_MS = 30_000;
/** The stored reason why a failover waits is truncated, because part of it comes from nodes. */
const OBSTACLE_LENGTH_MAX = 1000;

/** A volume, and the group of volumes that must fail over with it. */
type Subject = Context & {
  readonly ledger: Ledger;
  readonly volume: Volume;
  readonly group: readonly Volume[];
};

/** Stores the lease and the obstacle, if either has changed. */
function storing(context: Context, volume: Volume, terms?: VolumeLease, obstacle?: string): Action {
  const { id, value: record } = volume;
  const lease = terms && { ...terms, writerRuns: hasRunningWriter(context, volume) };
  const known = record.failoverObstacle;
  const error = obstacle?.slice(0, OBSTACLE_LENGTH_MAX).toWellFormed();
  const isSame = error === undefined ? known === undefined : hasReason(known?.error, error);
  if (isSame && deepEqual(lease, record.lease)) return NOTHING;
  const at = timestampOf(context.env.nowMs());
  const failoverObstacle =
    error === undefined ? undefined : { error, at, since: known?.since ?? at, count: 1 };
  return { write: (tx) => volumeRecords.update(tx, id, { ...record, lease, failoverObstacle }) };
}

const copyOn = (record: VolumeRecord, place: VolumePlace): VolumeStandby | undefined =>
  leaseOf(record)?.standbys.some((each) => each.nodeId === place.nodeId) === true
    ? currentCopyOn(record, place)
    : undefined;

/** Of the standbys that are up and have a consistent copy of the whole group, the newest. A string says why there is none. */
function sourceOf({ view, env, ledger, volume, group }: Subject): VolumePlace | string {
  const copies = currentCopiesOf(volume.value).filter(({ place, capturedAt }) =>
    group.every(({ value }) => place && deepEqual(copyOn(value, place)?.capturedAt, capturedAt)),
  );
  if (copies.length === 0)
    return 'no standby has a current copy of all the volumes that fail over together';
  const { place: source, capturedAt } =
    copies.find(({ place }) => isAlive(view.nodes.get(place?.nodeId ?? ''))) ?? {};
  if (source === undefined)
    return `the nodes with its copies are down (${copies.map(({ place }) => place?.hostname).join(', ')})`;
  if (isInFuture(hostDate(capturedAt).getTime(), hostMs(env)))
    return `its newest usable copy is dated ${hostTimeText(capturedAt)}, so a clock is or was wrong`;
  for (const { id, value } of group) {
    const maxLossMs = durationMs(failoverOf(view, value)?.maxLoss);
    const silentSinceMs =
      hostMs(env) - (isVolumeLost(view, value) ? ledger.silentMs(id, source.nodeId) : 0);
    if (hostAgeMs(capturedAt, silentSinceMs) > maxLossMs)
      return `its newest usable copy is from ${hostTimeText(capturedAt)}, so more than max_loss (${durationText(durationOf(maxLossMs))}) of writes could be lost`;
  }
  return source;
}

function routeFrom(subject: Subject, source: VolumePlace): Route | Refusal {
  const { view, volume, group } = subject;
  const candidates = otherNodes(view, volume).filter(
    ({ id }) => id === source.nodeId || checkOn(volume.value.startChecks, id) !== undefined,
  );
  const excludes = unlessPassed(subject, volume);
  const route = routeOf(subject, group, {
    kind: FAILOVER,
    source,
    target: undefined,
    candidates,
    excludes,
  });
  return 'problem' in route
    ? { ...route, problem: `no node can take over: ${route.problem}` }
    : route;
}

function whyUnready(subject: Subject, lease: VolumeLease): string | undefined {
  const { view, ledger, volume } = subject;
  const node = `node ${volume.value.home?.hostname ?? ''}`;
  const problem = ledger.homeReport(volume.id, lease)?.problem ?? '';
  if (problem !== '') return `${node} cannot set its fence: ${printable(problem)}`;
  if (!lease.armed) return `${node} has not confirmed its fence yet`;
  const source = sourceOf(subject);
  if (typeof source === 'string') return source;
  if (volume.value.staysDuringDrain) return `the drain of ${node} leaves its volumes there`;
  const route = routeFrom(subject, source);
  const isRefused = 'problem' in route && !(route.isBrief && hasPassedCheck(view, volume));
  return isRefused ? route.problem : whyTooFewManagers(view);
}

function keepLease(subject: Subject, settings: VolumeFailoverSettings): Action {
  const { view, env, ledger, volume, group } = subject;
  const terms = whyNotAutomatic(view, group) ?? termsOf(subject, volume.value, settings);
  if (typeof terms === 'string') return storing(subject, volume, undefined, terms);
  const facts = { recordId: volume.id, lease: leaseOf(volume.value), ledger, newId: env.newId };
  const lease = whileHomeIsUp(facts, terms);
  return storing(subject, volume, lease, whyUnready(subject, lease));
}

function whyVolumeWaits({ view, env }: Context, record: VolumeRecord): string | undefined {
  const { name, operation, outcome, staysDuringDrain, state } = record;
  const node = `node ${record.home?.hostname ?? ''}`;
  const lease = leaseOf(record);
  if (state === VolumeRecordState.MISSING)
    return `volume ${name} ${isInFailedPool(view, record) ? 'is in an unusable pool' : 'was deleted'} on ${node}`;
  if (!isVolumeLost(view, record))
    return `volume ${name}, which the same tasks use, is on ${node}, which is up`;
  if (lease?.armed !== true)
    return `${node} had not confirmed a fence for volume ${name}, and may still write to it`;
  if (staysDuringDrain) return `the drain of ${node} leaves its volumes there`;
  if (operation !== undefined && operation.kind !== MOVE)
    return `volume ${name} is ${operationTitle(operation)}`;
  if (lease.operationId === '' || outcome?.operationId !== lease.operationId) return undefined;
  if (outcome.error === CANCELED) return 'the automatic failover was canceled';
  return env.nowMs() - millisOf(outcome.at) < RETRY_MS
    ? `the last attempt failed: ${outcome.error}`
    : undefined;
}

function whyClusterWaits({ view, volume, group }: Subject): string | undefined {
  if ([...view.nodes.all()].some(({ status }) => status.message === NODE_MESSAGE.heldWithMost))
    return 'most nodes became unreachable together, so the fault may be in the network';
  if (homeNodesOf(view, volume.value).some(isHeld)) return 'no other node can run tasks';
  const isNeeded = slotsOfAll(view, group).some(({ service, slot }) =>
    view.tasks.bySlot(service.id, slot).some(isWanted),
  );
  return isNeeded ? undefined : 'no task needs the volume';
}

/** `source` is the standby whose copies are used. `target` is the node that will run the tasks. */
type Plan = { readonly source: VolumePlace; readonly target: VolumePlace };

/** Plans the failover, or returns the reason why it must wait. */
function planOf(subject: Subject): Plan | string {
  const { view, volume, group } = subject;
  if (hasRunningWriter(subject, volume))
    return `its tasks still run on node ${volume.value.home?.hostname ?? ''}`;
  const source =
    whyNotAutomatic(view, group) ??
    group.map(({ value }) => whyVolumeWaits(subject, value)).find(Boolean) ??
    whyClusterWaits(subject) ??
    sourceOf(subject);
  if (typeof source === 'string') return source;
  const route = routeFrom(subject, source);
  return 'problem' in route ? route.problem : { source, target: route.target.place };
}

/** The anonymous volumes whose copy on the source is as new as the group's. None after an attempt that they may have made fail (ANON22). */
function joiningVolumesOf(view: View, volume: Volume, source: VolumePlace): readonly Volume[] {
  const { lease, outcome } = volume.value;
  if (outcome !== undefined && outcome.operationId === lease?.operationId) return [];
  const { capturedAt } = copyOn(volume.value, source) ?? {};
  return optionalVolumesOf(view, volume).filter(
    ({ value }) =>
      isVolumeLost(view, value) && deepEqual(currentCopyOn(value, source)?.capturedAt, capturedAt),
  );
}

const promotion =
  ({ env, log, volume, group }: Subject, { source, target }: Plan): Write =>
  (tx) => {
    makeWay(tx, env, group);
    const volumes = [...group, ...joiningVolumesOf(tx, volume, source)];
    const operationId = startOperation(tx, env, volumes, ({ value }) => {
      const { directory = '', capturedAt: dataAt, bytes = 0 } = currentCopyOn(value, source) ?? {};
      const takeoverId = value.lease?.takeoverId ?? '';
      return {
        kind: FAILOVER,
        source,
        target,
        sourceDirectory: directory,
        dataAt,
        bytes,
        takeoverId,
      };
    });
    for (const { id, value } of membersOf(tx, operationId)) {
      volumeRecords.update(tx, id, {
        ...value,
        lease: value.lease && { ...value.lease, operationId },
      });
      const copy = hostTimeText(value.operation.dataAt);
      log.warn(
        { volume: value.name, standby: source.hostname, copy },
        'began an automatic failover',
      );
    }
  };

function takeOver(subject: Subject): Action {
  const { env, ledger, volume, group } = subject;
  const facts = { recordId: volume.id, lease: leaseOf(volume.value), ledger, newId: env.newId };
  // Keep the lease's takeover record until the failover operation has ended.
  if (volume.value.operation?.takeoverId)
    return storing(subject, volume, whileHomeIsLost(facts, true));
  const plan = planOf(subject);
  if (typeof plan === 'string')
    return storing(subject, volume, whileHomeIsLost(facts, false), plan);
  const change = storing(subject, volume, whileHomeIsLost(facts, true));
  const isFenced = group.every(
    ({ id, value: { lease } }) => lease && ledger.mayPromote(id, lease, plan.source.nodeId),
  );
  return change === NOTHING && isFenced ? { write: promotion(subject, plan) } : change;
}

/**
 * Ends a lease. While the volume's node is cut off it cannot learn of that, and would fence itself, so the standbys
 * keep renewing.
 */
function endLease(context: Context, volume: Volume): Action {
  const lease = leaseOf(volume.value);
  if (lease === undefined || !isVolumeLost(context.view, volume.value))
    return storing(context, volume);
  return {
    ...storing(context, volume, { ...lease, armed: false, takeoverId: '' }),
    ...after(context, CHECK_MS),
  };
}

function nextStep(context: Context, volume: Volume): Action {
  const { view, leases } = context;
  const { value: record } = volume;
  const settings = failoverOf(view, record);
  if (settings === undefined || record.state === VolumeRecordState.NEW)
    return endLease(context, volume);
  if (record.unconfirmed !== undefined)
    return storing(
      context,
      volume,
      undefined,
      'the cluster was restored, and another node may have newer data',
    );
  if (leases?.ledger === undefined) return after(context, POLL_MS);
  const subject = {
    ...context,
    ledger: leases.ledger,
    volume,
    group: failoverGroupOf(view, volume),
  };
  return isVolumeLost(view, record)
    ? { ...takeOver(subject), ...after(context, POLL_MS) }
    : { ...keepLease(subject, settings), ...after(context, CHECK_MS) };
}

export function tendLease(context: Context, volume: Volume): Action {
  const lease = leaseOf(volume.value);
  const action = nextStep(context, volume);
  if (lease === undefined) return action;
  renewForWriters(context, volume, lease);
  const renewMs = context.env.nowMs() + renewalMsOf(durationMs(lease.after));
  return { ...action, againMs: Math.min(action.againMs ?? Infinity, renewMs) };
}
