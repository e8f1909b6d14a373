/** Finds the running services whose raised reservations fit no node. An update would stop their tasks in vain (RLS32). */
import { deepEqual } from '../../../kit/deep-equal.ts';
import { hasComposeDefaults } from '../../../model/compose-defaults.ts';
import { isOnNode, declaredSpecData } from '../../../model/data/data.ts';
import { AMOUNTS, amountText, reserved } from '../../../model/placement/reserved.ts';
import { isUp } from '../../../model/tasks/task-condition.ts';
import { stackOf } from '../../../stack/labels.ts';
import type { Node, Service, Task } from '../../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { TaskState } from '../../../wire/gen/types.ts';
import { BRIEF } from '../../../rpc/brief.ts';
import type { Control } from '../../cluster.ts';
import type { DesiredStack } from '../steps.ts';

const reserves = (spec: ServiceSpec): boolean => AMOUNTS.some((each) => reserved(spec, each) > 0);

/** The specs of the tasks that other stacks run, by node ID. Empty unless a new service reserves something. */
export async function readOtherTasks(
  control: Pick<Control, 'ListTasks'>,
  services: readonly Service[],
  { services: desired, selection, owner }: DesiredStack,
): Promise<ReadonlyMap<string, readonly ServiceSpec[]>> {
  const stored = new Set(services.map(({ spec }) => spec.annotations.name));
  const isNeeded = [...desired, ...(selection?.pending ?? [])].some(
    (spec) => !stored.has(spec.annotations.name) && reserves(spec),
  );
  const others = services.filter((each) => stackOf(each) !== owner.value && reserves(each.spec));
  const byNode = new Map<string, ServiceSpec[]>();
  if (!isNeeded || others.length === 0) return byNode;
  const specs = new Map(others.map(({ id, spec }) => [id, spec]));
  for (const { serviceId, nodeId } of await runningTasks(control)) {
    const spec = specs.get(serviceId);
    if (spec !== undefined) byNode.getOrInsert(nodeId, []).push(spec);
  }
  return byNode;
}

async function runningTasks(control: Pick<Control, 'ListTasks'>): Promise<readonly Task[]> {
  const filters = { desiredStates: [TaskState.RUNNING] };
  const { tasks } = await control.ListTasks({ filters }, { metadata: BRIEF });
  return tasks.filter((task) => isUp(task, undefined));
}

export type Oversized = { readonly id: string; readonly text: string };

/** In doubt a service fits: constraints and its other replicas are not counted. */
export async function readOversized(
  control: Pick<Control, 'ListNodes' | 'ListTasks'>,
  services: readonly Service[],
  desired: DesiredStack,
): Promise<readonly Oversized[]> {
  const byName = new Map(desired.services.map((spec) => [spec.annotations.name, spec]));
  const planned = new Map(
    services.map((each) => [
      each.id,
      stackOf(each) === desired.owner.value ? byName.get(each.spec.annotations.name) : each.spec,
    ]),
  );
  const raised = services.filter(
    ({ id, spec }) =>
      hasComposeDefaults(spec.annotations) &&
      AMOUNTS.some((amount) => reserved(planned.get(id), amount) > reserved(spec, amount)),
  );
  if (raised.length === 0) return [];
  const { nodes } = await control.ListNodes({});
  const running = Map.groupBy(await runningTasks(control), ({ nodeId }) => nodeId);
  const serviceIdsOn = (node: Node): string[] =>
    (running.get(node.id) ?? []).map(({ serviceId }) => serviceId);
  const shortageOn = (node: Node, id: string) =>
    AMOUNTS.map((amount) => {
      const others = serviceIdsOn(node).filter((other) => other !== id);
      const taken = others.reduce((all, each) => all + reserved(planned.get(each), amount), 0);
      const room = Math.max(0, (node.description?.resources?.[amount] ?? Infinity) - taken);
      return { amount, room, wanted: reserved(planned.get(id), amount) };
    }).find(({ room, wanted }) => wanted > room);
  return raised.flatMap(({ id, spec }) => {
    const own = nodes.filter((node) => serviceIdsOn(node).includes(id));
    const staysWithData =
      declaredSpecData(spec).some((use) => use.writes && isOnNode(use)) &&
      deepEqual(spec.task.placement?.constraints, planned.get(id)?.task.placement?.constraints);
    const usable = staysWithData ? own : nodes;
    const shortages = usable.flatMap((node) => shortageOn(node, id) ?? []);
    const [least] = shortages.toSorted((a, b) => b.room / b.wanted - a.room / a.wanted);
    if (own.length === 0 || least === undefined || shortages.length < usable.length) return [];
    const { amount, room, wanted } = least;
    const text =
      `it reserves ${amountText(amount, wanted)}, but the best node that it can run on has room for ` +
      `${amountText(amount, room)}; lower its reservations, or make room`;
    return { id, text };
  });
}
