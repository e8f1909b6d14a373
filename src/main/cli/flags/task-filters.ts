/** The `--filter` flag of the commands that list tasks. */
import type { Control } from '../../../shared/client/cluster.ts';
import type { TaskQuery } from '../../../shared/client/lists.ts';
import { findNode } from '../../../shared/client/lookup.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { enumFilter, type FilterWords, nameFilters } from './filters.ts';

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

export async function taskQueryOf(control: Control, filters: FilterWords): Promise<TaskQuery> {
  const nodes = await Promise.all(
    (filters.get('node') ?? []).map((word) => findNode(control, word)),
  );
  return {
    ...nameFilters(filters),
    nodeIds: nodes.map(({ id }) => id),
    states: enumFilter(filters, 'state', STATES),
    desiredStates: enumFilter(filters, 'desired-state', STATES),
    upToDate: filters.get('up-to-date')?.includes('true') ?? false,
  };
}
