/** Tasks by the filters of `task ls`, `service ps` and `node` commands, with the nodes they are on. */
import type { ListTasksRequestFilters } from '../../shared/wire/gen/control.ts';
import type { Node, Task } from '../../shared/wire/gen/objects.ts';
import { TaskState } from '../../shared/wire/gen/types.ts';
import type { Init } from '../../shared/wire/runtime.ts';
import { BRIEF } from '../../shared/rpc/brief.ts';
import type { Control } from '../../shared/client/cluster.ts';
import { enumFilter, type FilterWords, nameFilters } from './filters.ts';
import { findNode } from '../../shared/client/lookup.ts';
import { inOrder, isOver, type Place } from '../../shared/client/task-order.ts';
import type { TaskRow } from './present/tasks.ts';

export const TASK_FILTERS = [
  'id',
  'name',
  'label',
  'node',
  'desired-state',
  'state',
  'up-to-date',
] as const;

const STATES = Object.fromEntries(
  Object.entries(TaskState).map(([name, value]) => [name.toLowerCase(), value]),
);

export type TaskQuery = {
  readonly filters: FilterWords;
  readonly serviceIds?: readonly string[];
  /** Also what is not meant to run any more. */
  readonly all: boolean;
};

type Filters = Init<ListTasksRequestFilters>;

/** How ids begin: one in 36 with each of these. */
const BEGINNINGS: readonly string[] = Array.from('0123456789abcdefghijklmnopqrstuvwxyz');
/** When the first of them has more tasks than this, the others are asked for one by one. */
const PART_TASKS_MAX = 500;

/** The tasks in parts, so that an answer about a million is never held whole. */
async function* tasksInParts(control: Control, filters: Filters): AsyncGenerator<readonly Task[]> {
  const ask = async (idPrefixes: readonly string[] | undefined): Promise<readonly Task[]> => {
    const request = { filters: { ...filters, ...(idPrefixes && { idPrefixes }) } };
    return (await control.ListTasks(request, { metadata: BRIEF })).tasks;
  };
  if ((filters.idPrefixes ?? []).length > 0) {
    yield await ask(undefined);
    return;
  }
  const first = await ask(BEGINNINGS.slice(0, 1));
  yield first;
  const others = BEGINNINGS.slice(1);
  if (first.length <= PART_TASKS_MAX) yield await ask(others);
  else for (const beginning of others) yield await ask([beginning]);
}

/** The tasks that a query is about, part by part. */
async function* found(
  control: Control,
  { filters, serviceIds = [], all }: TaskQuery,
): AsyncGenerator<readonly Task[]> {
  const nodes = await Promise.all(
    (filters.get('node') ?? []).map((word) => findNode(control, word)),
  );
  const observed = enumFilter(filters, 'state', STATES);
  const request = {
    ...nameFilters(filters),
    serviceIds,
    nodeIds: nodes.map(({ id }) => id),
    desiredStates: enumFilter(filters, 'desired-state', STATES),
    upToDate: filters.get('up-to-date')?.includes('true') ?? false,
  };
  for await (const tasks of tasksInParts(control, request)) {
    yield tasks.filter(
      (task) =>
        (observed.length === 0 || observed.includes(task.status.state)) && (all || !isOver(task)),
    );
  }
}

export async function listTasks(control: Control, query: TaskQuery): Promise<readonly TaskRow[]> {
  const byId = await nodesById(control);
  const rows: TaskRow[] = [];
  for await (const tasks of found(control, query)) {
    for (const task of tasks) rows.push({ task, node: byId.get(task.nodeId) });
  }
  return inOrder(rows);
}

/** The ids of the same tasks in the same order. Of each task only that is kept. */
export async function listTaskIds(control: Control, query: TaskQuery): Promise<readonly string[]> {
  const names = new Map<string, Place['serviceAnnotations']>();
  const rows: { readonly id: string; readonly task: Place }[] = [];
  for await (const tasks of found(control, query)) {
    for (const { id, slot, nodeId, serviceId, desiredState, ...rest } of tasks) {
      const { createdAt, version } = rest.meta;
      const serviceAnnotations = names.getOrInsert(serviceId, rest.serviceAnnotations);
      const status = { state: rest.status.state };
      const meta = { createdAt, version };
      const annotations = slot === 0 ? rest.annotations : undefined;
      const task = { slot, nodeId, desiredState, annotations, serviceAnnotations, status, meta };
      rows.push({ id, task });
    }
  }
  return inOrder(rows).map(({ id }) => id);
}

async function nodesById(control: Control): Promise<ReadonlyMap<string, Node>> {
  const { nodes } = await control.ListNodes({});
  return new Map(nodes.map((node) => [node.id, node]));
}
