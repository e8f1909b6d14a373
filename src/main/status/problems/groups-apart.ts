/** Groups that need one host, and whose tasks run on several (HOST4). */
import { nodeNames, skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { groupNameOf, needsOneHost } from '../../../shared/model/data/data-groups.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { isServing } from '../../../shared/model/tasks/task-condition.ts';
import type { View } from '../../cluster/store/view.ts';
import { machineOf } from '../../workloads/volumes/machines.ts';
import type { ProblemsContext } from './context.ts';
import type { Found, ProblemSource } from './source.ts';

function ofGroup(view: View, members: readonly Service[]): Found[] {
  const places = members.flatMap(({ id, spec }) => {
    const nodes = view.tasks
      .byService(id)
      .filter((row) => isServing(row, view.nodes.get(row.nodeId)))
      .flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? []);
    return nodes.length === 0 ? [] : { name: spec.annotations.name, nodes };
  });
  const [first] = members;
  const machines = new Set(places.flatMap(({ nodes }) => nodes.map(machineOf)));
  if (first === undefined || machines.size < 2) return [];
  const where = places.map(({ name, nodes }) => `${name} on ${nodeNames([...new Set(nodes)])}`);
  const { name } = first.spec.annotations;
  return [
    {
      code: 'group-apart',
      kind: 'service',
      objectId: first.id,
      name,
      stack: stackOf(first),
      reason:
        `services that need one host run apart: ${where.join('; ')}. Change their constraints, bring their data ` +
        'to one node, or replace a task that has anonymous volumes with "skein service update --force"',
      command: skeinCommand('volume', 'ls'),
    },
  ];
}

export function apartGroups(view: View): Found[] {
  const members = [...view.services.all()]
    .filter(({ spec }) => needsOneHost(spec))
    .toSorted((a, b) => (a.spec.annotations.name < b.spec.annotations.name ? -1 : 1));
  const groups = Map.groupBy(members, (each) => `${stackOf(each)} ${groupNameOf(each.spec)}`);
  return [...groups.values()].flatMap((group) => ofGroup(view, group));
}

export const groupsApart = ({ store }: Pick<ProblemsContext, 'store'>): ProblemSource => ({
  subject: 'the services that need one host',
  hasStacks: true,
  notInConditions: true,
  pollMs: 5000,
  read: () => Promise.resolve({ found: store.view(apartGroups) }),
});
