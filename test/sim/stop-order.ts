/** SVC130, defined a second time: a drain, a move or a restore stops a task only after its leaving dependents. */
import assert from 'node:assert/strict';
import type { Commit } from '../../src/main/cluster/store/transaction.ts';
import type { TaskRow, View } from '../../src/main/cluster/store/view.ts';
import { volumeRecords } from '../../src/main/workloads/volumes/stored.ts';
import { mountsOf } from '../../src/shared/model/tasks/docker-socket.ts';
import { isNodeOrEngineDown } from '../../src/shared/model/tasks/task-condition.ts';
import { millisOf } from '../../src/shared/model/time.ts';
import type { Service } from '../../src/shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../src/shared/wire/gen/specs.ts';
import { TaskState } from '../../src/shared/wire/gen/types.ts';
import {
  VolumeOperationKind,
  VolumeOperationStep,
} from '../../src/shared/wire/gen/volume_records.ts';

const { ASSIGNED, RUNNING, SHUTDOWN } = TaskState;
const PREFIX = 'com.skein.depends-on.';
/** No task counts as stuck earlier. */
const PATIENCE_MS = 90_000;

export const needing = (...names: readonly string[]): Record<string, string> =>
  Object.fromEntries(names.map((name) => [PREFIX + name, 'started']));

const needs = (view: View, { spec }: Service, name: string): boolean =>
  Object.keys(spec.annotations.labels).some((label) => {
    const other = label.startsWith(PREFIX) && view.services.byName(label.slice(PREFIX.length));
    return other && (other.spec.annotations.name === name || needs(view, other, name));
  });

const isDrained = (view: View, { nodeId }: TaskRow): boolean =>
  view.nodes.get(nodeId)?.spec.availability === NodeSpecAvailability.DRAIN;

const stoppingOperations = (view: View, row: TaskRow) =>
  mountsOf(row.shared().spec)
    .flatMap(({ source }) => volumeRecords.find(view, source))
    .filter(({ value }) => value.home?.nodeId === row.nodeId)
    .flatMap(({ value }) => value.operation ?? [])
    .filter(({ step }) => step === VolumeOperationStep.STOPPING);

function isAwaited(view: View, row: TaskRow, nowMs: number): boolean {
  const node = view.nodes.get(row.nodeId);
  if (row.state < ASSIGNED || row.state > RUNNING || !node || isNodeOrEngineDown(node))
    return false;
  const isHalted = stoppingOperations(view, row).length > 0;
  // A task with a volume may stay on a drained node until the volume moves.
  if (row.desiredState < SHUTDOWN)
    return isHalted || (isDrained(view, row) && mountsOf(row.shared().spec).length === 0);
  const isStuck = nowMs - millisOf(row.toTask().meta.updatedAt) >= PATIENCE_MS;
  return !isStuck && (isHalted || isDrained(view, row));
}

/** Not an update, a failover, a lost node, or the end of a task whose replacement already runs. */
function stopsOnPurpose(view: View, row: TaskRow, service: Service): boolean {
  const operations = stoppingOperations(view, row);
  if (operations.some(({ kind }) => kind === VolumeOperationKind.FAILOVER)) return false;
  if (row.state !== RUNNING || isNodeOrEngineDown(view.nodes.get(row.nodeId))) return false;
  const isReplaced = view.tasks
    .bySlot(service.id, row.slot)
    .some((other) => row.slot > 0 && other.state === RUNNING && other.desiredState === RUNNING);
  const isCurrent = row.specVersion === service.specVersion?.index;
  return isCurrent && !isReplaced && (operations.length > 0 || isDrained(view, row));
}

/** @throws AssertionError */
export function checkStopOrder({ changes }: Commit, view: View, nowMs: number): void {
  // The leader may have decided before the commit's other changes.
  if (changes.some(({ kind }) => kind !== 'task')) return;
  for (const change of changes) {
    if (change.kind !== 'task' || change.action !== 'update') continue;
    const { old, object: row } = change;
    const service = view.services.get(row.serviceId);
    if (old.desiredState >= SHUTDOWN || row.desiredState !== SHUTDOWN) continue;
    if (service === undefined || !stopsOnPurpose(view, row, service)) continue;
    const { name } = service.spec.annotations;
    const early = [...view.services.all()]
      .filter((other) => needs(view, other, name))
      .flatMap(({ id }) => view.tasks.byService(id))
      .find((other) => isAwaited(view, other, nowMs));
    assert.ok(early === undefined, `${row.id} of ${name} stops before its dependent ${early?.id}`);
  }
}
