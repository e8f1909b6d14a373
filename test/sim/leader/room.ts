/** What a task is placed by: its node has room for it, and no more of its service than may be there. */
import assert from 'node:assert/strict';
import type { TaskRow, View } from '../../../src/main/cluster/store/view.ts';
import type { Node } from '../../../src/shared/wire/gen/objects.ts';
import {
  type GenericResource,
  PortConfigPublishMode,
  TaskState,
} from '../../../src/shared/wire/gen/types.ts';
import { isWanted } from './model.ts';

/**
 * When a task was placed, what was on its node left room for it. Those placed after it go by their own specs, which
 * may allow more.
 *
 * @param later ids of those placed by the same commit, after this one
 */
export function checkRoom(
  row: TaskRow,
  node: Node | undefined,
  view: View,
  later: ReadonlySet<string>,
): void {
  const here = view.tasks
    .byNode(row.nodeId)
    .filter(({ state }) => state >= TaskState.ASSIGNED && state <= TaskState.RUNNING)
    .filter(({ id }) => !later.has(id));
  checkReservations(row, here, node);
  const maxReplicas = row.shared().spec.placement?.maxReplicas ?? 0;
  const ofService = here.filter((each) => each.serviceId === row.serviceId && isWanted(each));
  const fits = maxReplicas === 0 || ofService.length <= maxReplicas;
  assert.ok(fits, `${ofService.length} of ${maxReplicas} tasks of a service on ${row.nodeId}`);
  const taken = here.filter(({ id }) => id !== row.id).flatMap(hostPorts);
  const shared = hostPorts(row).find((port) => taken.includes(port));
  assert.equal(shared, undefined, `port ${shared} of ${row.nodeId} has two tasks`);
}

const limitOf = (row: TaskRow): number => row.shared().spec.placement?.maxReplicas || Infinity;

/**
 * A draft is written after its node was chosen (SVC82). A task of its service whose spec allows more replicas on the
 * node may have been placed there in between.
 */
export function overtaking(draft: TaskRow, view: View): readonly TaskRow[] {
  return view.tasks
    .byService(draft.serviceId)
    .filter((row) => row.state === TaskState.ASSIGNED && limitOf(row) > limitOf(draft));
}

/** Of each resource that the task reserves, the node has what all tasks on it reserve. */
function checkReservations(row: TaskRow, here: readonly TaskRow[], node: Node | undefined): void {
  const offered = node?.description?.resources;
  const wanted = reservationsOf(row);
  for (const kind of ['nanoCpus', 'memoryBytes'] as const) {
    if ((wanted?.[kind] ?? 0) === 0) continue;
    const reserved = here.reduce((sum, each) => sum + (reservationsOf(each)?.[kind] ?? 0), 0);
    const has = offered?.[kind] ?? 0;
    assert.ok(reserved <= has, `${reserved} of ${has} ${kind} on ${row.nodeId}`);
  }
  if ((wanted?.generic.length ?? 0) === 0) return;
  const devices = here.flatMap((each) => each.toTask().assignedGenericResources).map(deviceName);
  assert.equal(new Set(devices).size, devices.length, `a device of ${row.nodeId} has two tasks`);
  const known = new Set((offered?.generic ?? []).map(deviceName));
  const own = row.toTask().assignedGenericResources.map(deviceName);
  assert.equal(own.length, wanted?.generic.length, `${row.id} has not the devices it asks for`);
  for (const name of own) assert.ok(known.has(name), `${row.nodeId} has no ${name}`);
}

const reservationsOf = (row: TaskRow) => row.shared().spec.resources?.reservations;

export const deviceName = ({ resource }: GenericResource): string =>
  `${resource?.value.kind}/${resource?.value.value}`;

export const hostPorts = (row: TaskRow): readonly string[] =>
  row.allocated
    ? (row.toTask().endpoint?.ports ?? [])
        .filter(({ publishMode }) => publishMode === PortConfigPublishMode.HOST)
        .map(({ protocol, publishedPort }) => `${protocol}/${publishedPort}`)
    : [];
