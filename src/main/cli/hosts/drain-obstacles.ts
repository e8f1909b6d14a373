/** What would fail only after a drain has stopped the tasks (RET1). Pure. The leader may still find other causes. */
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import { constraintSubject, constraintTest } from '../../../shared/model/placement/constraints.ts';
import { hasPlatform, hasRuntime } from '../../../shared/model/nodes/node-fit.ts';
import type { Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import {
  PortConfigProtocol,
  PortConfigPublishMode,
  type Resources,
  TaskState,
} from '../../../shared/wire/gen/types.ts';
import type { NamedVolume, NodeVolumeAbilities } from '../../../shared/wire/gen/volumes.ts';

export function allowedNodes({ placement }: Task['spec'], targets: readonly Node[]): Node[] {
  const { constraints = [], platforms = [] } = placement ?? {};
  return targets
    .filter(constraintTest(constraints))
    .filter(
      (node) =>
        hasRuntime(node.description?.engine?.plugins, '') &&
        hasPlatform({ hasPlatform: true, subject: constraintSubject(node) }, { platforms }),
    );
}

/** @param targets the other nodes that are ready and active */
export function whyUnplaceable({ spec }: Service, targets: readonly Node[]): readonly string[] {
  if (spec.mode?.case !== 'replicated') return [];
  const { constraints = [], platforms = [], maxReplicas = 0 } = spec.task.placement ?? {};
  const fitting = allowedNodes(spec.task, targets);
  const subject = `service ${spec.annotations.name}`;
  if (fitting.length === 0) {
    const rules =
      [...constraints, ...(platforms.length > 0 ? ["its image's platform"] : [])].join(', ') ||
      'an executor';
    return [
      `${subject} would stop, because no other active node has what it needs (${rules}); change its placement, or add such a node`,
    ];
  }
  const room = fitting.length * maxReplicas;
  return room > 0 && room < spec.mode.value.replicas
    ? [
        `${subject} would have room for only ${room} of its replicas; scale it down, or allow more replicas per node`,
      ]
    : [];
}

type Amount = readonly [name: string, amount: number];

const amountsOf = (resources: Resources | undefined): Amount[] => [
  ['CPU', resources?.nanoCpus ?? 0],
  ['memory', resources?.memoryBytes ?? 0],
  ...(resources?.generic ?? []).map(({ resource }): Amount => [
    `resource ${resource?.value.kind}`,
    resource?.case === 'discreteResourceSpec' ? resource.value.value : 1,
  ]),
];

const totalOf = (amounts: readonly Amount[], name: string): number =>
  amounts.reduce((sum, [each, amount]) => (each === name ? sum + amount : sum), 0);

const reservedBy = ({ spec }: Task): Amount[] =>
  amountsOf(spec.resources?.reservations).filter(([, amount]) => amount > 0);

const hostPortsOf = ({ endpoint }: Task): string[] =>
  (endpoint?.ports ?? [])
    .filter((port) => port.publishMode === PortConfigPublishMode.HOST && port.publishedPort > 0)
    .map(
      (port) =>
        `host port ${port.publishedPort}${port.protocol === PortConfigProtocol.UDP ? '/udp' : ''}`,
    );

/** The reservations and host ports of a task that are not free on a node with these other tasks. */
function shortages(task: Task, node: Node, others: readonly Task[]): string[] {
  const offered = amountsOf(node.description?.resources);
  const used = [task, ...others].flatMap(reservedBy);
  return [
    ...reservedBy(task).flatMap(([name]) =>
      totalOf(used, name) > totalOf(offered, name) ? name : [],
    ),
    ...hostPortsOf(task).filter((port) => others.flatMap(hostPortsOf).includes(port)),
  ];
}

type Unplaced = { readonly service: string; readonly lacking: string };

/**
 * Assigns the node's replicas to the targets, those with the fewest choices and the largest first. The scheduler may
 * choose differently, so a tight fit can still fail. Returns the replicas that are left, with what they lack.
 */
export function replicasWithoutRoom(
  home: Node,
  targets: readonly Node[],
  services: readonly Service[],
  tasks: readonly Task[],
): readonly Unplaced[] {
  const live = tasks.filter(({ status }) => status.state <= TaskState.RUNNING);
  const byNode = Map.groupBy(live, ({ nodeId }) => nodeId);
  const moving = (byNode.get(home.id) ?? []).flatMap((task) => {
    const spec = services.find(({ id }) => id === task.serviceId)?.spec;
    if (spec?.mode?.case !== 'replicated') return [];
    const { memoryBytes = 0, nanoCpus = 0 } = task.spec.resources?.reservations ?? {};
    return { task, spec, nodes: allowedNodes(spec.task, targets), memoryBytes, nanoCpus };
  });
  moving.sort(
    (a, b) =>
      a.nodes.length - b.nodes.length || b.memoryBytes - a.memoryBytes || b.nanoCpus - a.nanoCpus,
  );
  const left: Unplaced[] = [];
  for (const { task, spec, nodes } of moving) {
    const lackOf = (node: Node): string[] => shortages(task, node, byNode.get(node.id) ?? []);
    const target = nodes.find((node) => lackOf(node).length === 0);
    if (target !== undefined) byNode.getOrInsert(target.id, []).push(task);
    else if (nodes.length > 0) {
      const lacking = [...new Set(nodes.flatMap(lackOf))].join(', ');
      left.push({ service: spec.annotations.name, lacking });
    }
  }
  return left;
}

export function whyNoRoom(...facts: Parameters<typeof replicasWithoutRoom>): readonly string[] {
  const causes = replicasWithoutRoom(...facts).map(
    ({ service, lacking }) =>
      `service ${service} would lose replicas, because the other nodes have no room for them (${lacking}); scale it down, or add a node`,
  );
  return [...new Set(causes)];
}

/** A node that has not reported its abilities is no obstacle yet. Disk space is the leader's check (VMOV69). */
export function whyImmovable(
  { name }: NamedVolume,
  home: Node,
  targets: readonly Node[],
  reports: readonly NodeVolumeAbilities[],
): readonly string[] {
  const lackOf = (node: Node): readonly string[] => {
    const abilities = reports.find(({ nodeId }) => nodeId === node.id)?.abilities;
    return abilities === undefined || (abilities.problem === '' && abilities.hasRsync)
      ? []
      : [`node ${nodeName(node)} cannot copy volumes ("skein doctor" there says why)`];
  };
  const ofTargets = targets.flatMap(lackOf);
  const causes = [...lackOf(home), ...(ofTargets.length === targets.length ? ofTargets : [])];
  return causes.length === 0 ? [] : [`volume ${name} cannot move: ${causes.join('; ')}`];
}
