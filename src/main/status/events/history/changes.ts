/** The history's events for one commit. */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { hostTimeText } from '../../../../shared/model/host-time.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import { HistoryEvent } from '../../../../shared/wire/gen/events.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Commit, ObjectChange, TaskChange } from '../../../cluster/store/transaction.ts';
import type { TaskRow } from '../../../cluster/store/view.ts';
import { describe } from '../describe.ts';
import { volumeRecords } from '../../../workloads/volumes/stored.ts';
import { hasLostVolumes } from '../../../workloads/volumes/node-data/reports.ts';

/** Nodes and users supply some of the texts. */
export const clipped = (text: string, max = 1024): string =>
  text.length <= max ? text : `${text.slice(0, max - 1).toWellFormed()}…`;

export type ChangeContext = {
  readonly nowMs: () => number;
  readonly nameOf: (nodeId: string) => string;
};

const COUNTED: Readonly<Partial<Record<TaskState, string>>> = {
  [TaskState.RUNNING]: 'running',
  [TaskState.COMPLETE]: 'complete',
  [TaskState.SHUTDOWN]: 'shutdown',
  [TaskState.ORPHANED]: 'orphaned',
};

const FAILURES: Readonly<Partial<Record<TaskState, string>>> = {
  [TaskState.FAILED]: 'failed',
  [TaskState.REJECTED]: 'rejected',
};

export function aboutTask(row: TaskRow): Pick<HistoryEvent, 'serviceId' | 'service' | 'stack'> {
  const annotations = row.shared().serviceAnnotations;
  const stack = stackOf({ spec: { annotations } }) ?? '';
  return { serviceId: row.serviceId, service: annotations.name, stack };
}

export const taskName = (row: TaskRow): string =>
  `${row.shared().serviceAnnotations.name}.${row.slot === 0 ? row.nodeId : row.slot}`;

function failure(row: TaskRow, action: string, { nowMs, nameOf }: ChangeContext): HistoryEvent {
  const status = row.status().runtimeStatus?.value;
  const hasExited = action === 'failed' && status !== undefined;
  return HistoryEvent.create({
    kind: 'task',
    action,
    objectId: row.id,
    name: taskName(row),
    ...aboutTask(row),
    attributes: {
      node: clipped(nameOf(row.nodeId)),
      ...(hasExited && { exitCode: String(status.exitCode) }),
      error: clipped(row.err),
    },
    time: timestampOf(row.appliedAtMs || nowMs()),
  });
}

type Sum = { readonly row: TaskRow; readonly counts: Map<string, number>; atMs: number };

function count(sums: Map<string, Sum>, { action, object: row }: TaskChange, what: string): void {
  const sum = sums.getOrInsertComputed(row.serviceId, () => ({ row, counts: new Map(), atMs: 0 }));
  sum.counts.set(what, (sum.counts.get(what) ?? 0) + 1);
  sum.atMs = Math.max(sum.atMs, action === 'create' ? row.createdAtMs : row.appliedAtMs);
}

function summary({ row, counts, atMs }: Sum, { nowMs }: ChangeContext): HistoryEvent {
  const about = aboutTask(row);
  return HistoryEvent.create({
    kind: 'task',
    action: 'update',
    name: about.service,
    ...about,
    attributes: Object.fromEntries([...counts].map(([what, tasks]) => [what, String(tasks)])),
    time: timestampOf(atMs || nowMs()),
  });
}

/** Why an update has paused or a node is down. */
function messageOf(change: ObjectChange, changed: Readonly<Record<string, string>>): string {
  if (change.kind === 'service' && 'updatestate.new' in changed) {
    return change.object.updateStatus?.message ?? '';
  }
  return change.kind === 'node' && 'state.new' in changed ? change.object.status.message : '';
}

function objectEvent(change: ObjectChange, { nowMs }: ChangeContext): HistoryEvent | undefined {
  const event = describe(change, nowMs);
  if (event === undefined || change.kind === 'resource' || change.kind === 'extension') {
    return undefined;
  }
  const { name = '', ...changed } = event.attributes;
  const { object } = change;
  // The cluster's own bookkeeping, such as addresses and certificates.
  const isInternal =
    change.action === 'update' &&
    'spec' in change.old &&
    Object.keys(changed).length === 0 &&
    deepEqual(change.old.spec, object.spec);
  if (isInternal) return undefined;
  const message = messageOf(change, changed);
  const attributes = Object.entries({ ...changed, ...(message !== '' && { message }) });
  return HistoryEvent.create({
    ...event,
    name: clipped(name),
    attributes: Object.fromEntries(attributes.map(([key, value]) => [key, clipped(value)])),
    version: change.action === 'remove' ? 0 : object.meta.version.index,
    stack: change.kind === 'node' ? '' : stackOf(object),
    ...(change.kind === 'service' && { serviceId: object.id, service: name }),
  });
}

/** The commit of an automatic failover. A manual one is recorded as a call. */
function failoverEvent(change: ObjectChange): HistoryEvent | undefined {
  if (change.kind !== 'resource' || change.action !== 'update') return undefined;
  const [old, record] = volumeRecords.among([change.old, change.object]);
  if (record?.failedOver === undefined || deepEqual(old?.failedOver, record.failedOver))
    return undefined;
  const { from, to, dataAt, at } = record.failedOver;
  return HistoryEvent.create({
    kind: 'volume',
    action: 'failover',
    objectId: change.object.id,
    name: record.name,
    stack: record.stack,
    attributes: {
      from: clipped(from?.hostname ?? ''),
      to: clipped(to?.hostname ?? ''),
      copy: hostTimeText(dataAt),
    },
    time: at,
  });
}

/** A task has started without the anonymous volumes that it was to take over (GONE3). */
function lossEvent(row: TaskRow, old: TaskRow, context: ChangeContext): HistoryEvent | undefined {
  const mayBeNews = old.state >= TaskState.ASSIGNED && !row.sameBody(old);
  if (!mayBeNews || !hasLostVolumes(row) || hasLostVolumes(old)) return undefined;
  const event = failure(row, 'data-lost', context);
  const error = 'its anonymous volumes are empty, because the previous container was deleted';
  return { ...event, attributes: { ...event.attributes, error } };
}

/** Task changes are summed per service. A failure is an event of its own. */
export function eventsOf({ changes }: Commit, context: ChangeContext): HistoryEvent[] {
  const events: HistoryEvent[] = [];
  const sums = new Map<string, Sum>();
  for (const change of changes) {
    if (change.kind !== 'task') {
      const event = failoverEvent(change) ?? objectEvent(change, context);
      if (event !== undefined) events.push(event);
      continue;
    }
    const row = change.object;
    if (change.action === 'remove') continue;
    const loss = change.action === 'update' ? lossEvent(row, change.old, context) : undefined;
    if (loss !== undefined) events.push(loss);
    if (change.action === 'update' && change.old.state === row.state) continue;
    const counted = change.action === 'create' ? 'created' : COUNTED[row.state];
    const failed = FAILURES[row.state];
    if ((counted === undefined && failed === undefined) || row.serviceId === '') continue;
    if (counted !== undefined) count(sums, change, counted);
    else if (failed !== undefined) events.push(failure(row, failed, context));
  }
  for (const sum of sums.values()) events.push(summary(sum, context));
  return events;
}
