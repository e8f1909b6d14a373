/** Resolves a query's names against the cluster. A name that matches nothing may still be in a store. */
import { referencesTo, taskFilter } from '../../model/monitoring/stored-lines.ts';
import { stackOf } from '../../stack/labels.ts';
import type { StoredLogSelector } from '../../wire/gen/log_store.ts';
import type { Node, Service, Task } from '../../wire/gen/objects.ts';
import type { Control } from '../cluster.ts';
import { loggedTaskOf } from '../logs/logged-task.ts';
import { findNode } from '../lookup.ts';
import type { LogQuery } from './query.ts';

export type Scope = {
  readonly selector: StoredLogSelector;
  /** The selected nodes. */
  readonly nodes: ReadonlyMap<string, Node>;
  /** The selected services and tasks that still exist. */
  readonly services: readonly Service[];
  readonly tasks: readonly Task[];
  /** The references that match no existing service or task. */
  readonly unknown: readonly string[];
};

export const nodeNameIn = ({ nodes }: Pick<Scope, 'nodes'>, nodeId: string): string =>
  nodes.get(nodeId)?.description?.hostname || nodeId;

const nameOf = (service: Service): string => service.spec.annotations.name;

const isNamed = (service: Service, reference: string): boolean =>
  reference === service.id || `${reference}.`.startsWith(`${nameOf(service)}.`);

/** Can be the start of a service's ID, as lists print it. */
const SHORT_ID = /^[0-9a-z]{12,}$/;

export async function scopeOf(control: Control, query: LogQuery): Promise<Scope> {
  const { stack = '' } = query;
  const [named, { nodes }, { services: all }] = await Promise.all([
    Promise.all((query.nodes ?? []).map((reference) => findNode(control, reference))),
    control.ListNodes({}),
    control.ListServices({}),
  ]);
  const references = (query.references ?? []).map((reference) => {
    const isId = SHORT_ID.test(reference) && !all.some((each) => nameOf(each) === reference);
    return (isId ? all.find(({ id }) => id.startsWith(reference))?.id : undefined) ?? reference;
  });
  const selector = { references, stack, nodeIds: named.map(({ id }) => id) };
  const inStack = all.filter((service) => stack === '' || stackOf(service) === stack);
  const unnamed = references.filter((each) => !inStack.some((service) => isNamed(service, each)));
  const services = inStack.filter(
    (service) => references.length === 0 || references.some((each) => isNamed(service, each)),
  );
  const listed = await Promise.all([
    services.length > 0 &&
      control.ListTasks({ filters: { serviceIds: services.map(({ id }) => id) } }),
    unnamed.length > 0 && control.ListTasks({ filters: { idPrefixes: unnamed } }),
  ]);
  const byId = new Map(listed.flatMap((list) => (list ? list.tasks : [])).map((t) => [t.id, t]));
  const wants = taskFilter(selector);
  const tasks = [...byId.values()].filter((task) => wants(loggedTaskOf(task)));
  const known = new Set([
    ...services.flatMap((service) => [service.id, nameOf(service)]),
    ...tasks.flatMap((task) => referencesTo(loggedTaskOf(task))),
  ]);
  const selected = new Map((named.length > 0 ? named : nodes).map((node) => [node.id, node]));
  return {
    selector,
    nodes: selected,
    services,
    tasks: tasks.filter(({ nodeId }) => selected.has(nodeId)),
    unknown: references.filter((each) => !known.has(each)),
  };
}
