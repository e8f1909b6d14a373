/** `/tasks`, except for their logs. */
import { findNode } from '../../../../shared/client/lookup.ts';
import { taskJson } from '../../../../shared/docker-api/to-docker.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Handler, Route } from '../handler.ts';
import { serviceOf, taskOf } from './lookup.ts';
import { commonFilters, enumFilter } from './objects.ts';
import { json } from '../responses.ts';

const FILTERS = [
  'name',
  'id',
  'label',
  'service',
  'node',
  'desired-state',
  '_up-to-date',
  'runtime',
];

/** Up to this many references are looked up one by one. For more, one list is cheaper. */
const LOOKUPS_MAX = 8;

type Identified = { readonly id: string };

async function idsOf(
  references: readonly string[],
  find: (reference: string) => Promise<Identified>,
  all: () => Promise<readonly Identified[]>,
): Promise<readonly string[]> {
  const known = new Set(references.length > LOOKUPS_MAX ? (await all()).map(({ id }) => id) : []);
  const ids = [];
  for (const each of references) ids.push(known.has(each) ? each : (await find(each)).id);
  return ids;
}

const list: Handler = async ({ query, signal }, { cluster: { control } }) => {
  const sent = query.filters(FILTERS);
  const filters = {
    ...commonFilters(sent),
    serviceIds: await idsOf(
      sent.get('service'),
      (reference) => serviceOf(control, reference),
      async () => (await control.ListServices({})).services,
    ),
    nodeIds: await idsOf(
      sent.get('node'),
      (reference) => findNode(control, reference),
      async () => (await control.ListNodes({})).nodes,
    ),
    desiredStates: enumFilter(sent, 'desired-state', TaskState),
    upToDate: sent.get('_up-to-date').length > 0,
    runtimes: sent.has('runtime') ? sent.get('runtime') : ['container', ''],
  };
  const { tasks } = await control.ListTasks({ filters }, { signal });
  return json(tasks.map(taskJson));
};

const inspect: Handler = async ({ param }, { cluster }) =>
  json(taskJson(await taskOf(cluster.control, param('id'))));

export const TASK_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/tasks', handle: list, readOnly: true, cached: true },
  { method: 'GET', path: '/tasks/{id}', handle: inspect, readOnly: true, cached: true },
];
