/** Reads the cluster, and groups its nodes by host. */
import { isReachableManager } from '../../../../shared/model/states.ts';
import type { Cluster } from '../../../../shared/client/cluster.ts';
import { nodeName } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { requireFeature } from '../../../../shared/client/features.ts';
import { serviceConditions } from '../../../../shared/client/service-conditions.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import { scheduleOf } from '../../../../shared/model/services/schedule.ts';
import { isServing } from '../../../../shared/model/tasks/task-condition.ts';
import type { DrainEffects } from '../../../../shared/wire/gen/consequences.ts';
import type { Node, Service, Task } from '../../../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../../shared/wire/gen/types.ts';
import { machineOf } from '../../../workloads/volumes/machines.ts';
import { readRepeating } from './swarm-defaults.ts';
import { readOrdinary } from '../../without-previews.ts';

/** The IDs of the nodes that meet a scheduled job's constraints. It has no task between its runs. */
const nodesOfJob = (nodes: readonly Node[], { spec }: Service): readonly string[] =>
  nodes
    .filter(isAvailable)
    .filter(constraintTest(spec.task.placement?.constraints ?? []))
    .map(({ id }) => id);

/** Asks the leader about each host that has all the nodes of a service. */
async function readLosses(cluster: Cluster, hosts: Hosts, services: Iterable<readonly string[]>) {
  const losses = new Map<string, DrainEffects>();
  for (const [nodeId, ...others] of services) {
    if (nodeId === undefined) continue;
    const [host = '', ...further] = hosts.of([nodeId, ...others]);
    if (further.length > 0 || losses.has(host)) continue;
    losses.set(host, await cluster.consequences.GetDrainEffects({ nodeId, isLost: true }));
  }
  return losses;
}

function servingByService(tasks: readonly Task[], nodes: readonly Node[]): Map<string, Task[]> {
  const nodesById = new Map(nodes.map((node) => [node.id, node]));
  const serving = tasks.filter(
    (task) => nodesById.has(task.nodeId) && isServing(task, nodesById.get(task.nodeId)),
  );
  return Map.groupBy(serving, ({ serviceId }) => serviceId);
}

export async function readFacts(cluster: Cluster) {
  // A Docker Engine as leader has no backup targets or drills to examine.
  await requireFeature(cluster, 'drills');
  const { control, backups } = cluster;
  const [
    { clusters },
    { nodes },
    { networks },
    { services },
    { tasks },
    { volumes, nodes: abilities, stackPolicies },
    data,
    { targets },
    { states },
    { alerts },
    entry,
    { providers },
    records,
    conditions,
    listed,
    isOrdinary,
  ] = await Promise.all([
    control.ListClusters({}),
    control.ListNodes({}),
    control.ListNetworks({}),
    control.ListServices({}),
    control.ListTasks({ filters: { desiredStates: [TaskState.RUNNING] } }),
    cluster.volumes.ListNamedVolumes({ withAbilities: true }),
    cluster.mounts.ListServiceData({}),
    backups.ListTargets({ withDisks: true }),
    backups.ListStates({}),
    cluster.alerts.ListAlerts({}),
    cluster.edge.ListEntryNodes({}),
    cluster.dns.ListProviders({}),
    cluster.dns.ListHosts({}),
    serviceConditions(cluster),
    cluster.problems.ListProblems({}),
    readOrdinary(cluster),
  ]);
  const repeating = await readRepeating(control, services);
  const hosts = new Hosts(nodes);
  const byService = servingByService(tasks.filter(isOrdinary.task), nodes);
  const losses = await readLosses(cluster, hosts, [
    ...byService.values().map((own) => own.map(({ nodeId }) => nodeId)),
    ...services.filter(({ spec }) => scheduleOf(spec)).map((job) => nodesOfJob(nodes, job)),
  ]);
  return {
    nowMs: cluster.clock.nowMs(),
    spec: clusters[0]?.spec,
    hosts,
    networks,
    services: services.filter((each) => isOrdinary.service(each) && !isRun(each.spec.annotations)),
    runningOf: ({ id }: Service): readonly Task[] => byService.get(id) ?? [],
    /** By host, what the loss of a service's only host does. */
    losses,
    /** Undefined if the manager cannot judge it. */
    conditionOf: ({ id }: Service) => conditions?.get(id),
    /** The IDs of services that Swarm's defaults have restarted after exit code 0. */
    repeating,
    volumes: volumes.filter(isOrdinary.volume),
    abilities,
    stackPolicies,
    serviceData: data.services,
    targets,
    backupStates: states,
    alerts,
    problems: listed.problems,
    entryNodes: entry.nodes,
    dnsProviders: providers,
    dnsHosts: records.hosts,
  };
}

export type Facts = Awaited<ReturnType<typeof readFacts>>;

/** Nodes that share a Docker Engine fail together. A host has the name of its first node. */
export class Hosts {
  readonly nodes: readonly Node[];
  readonly managers: readonly Node[];
  readonly reachableManagers: readonly Node[];
  readonly #byNode = new Map<string, { readonly node: Node; readonly host: string }>();

  constructor(nodes: readonly Node[]) {
    this.nodes = nodes.toSorted((a, b) => nodeName(a).localeCompare(nodeName(b)));
    this.managers = this.nodes.filter(({ managerStatus }) => managerStatus !== undefined);
    this.reachableManagers = this.managers.filter(isReachableManager);
    const names = new Map<string, string>();
    const taken = new Set<string>();
    for (const node of this.nodes) {
      const name = nodeName(node);
      const host = names.getOrInsert(
        machineOf(node),
        taken.has(name) ? `${name} (${node.id})` : name,
      );
      taken.add(host);
      this.#byNode.set(node.id, { node, host });
    }
  }

  /** Without nodes that were removed. */
  of(nodeIds: readonly string[]): readonly string[] {
    return [...new Set(nodeIds.flatMap((id) => this.#byNode.get(id)?.host ?? []))].toSorted();
  }

  isOn(nodeId: string, host: string): boolean {
    return this.#byNode.get(nodeId)?.host === host;
  }

  isUp(nodeId: string): boolean {
    const state = this.#byNode.get(nodeId)?.node.status.state;
    return state !== undefined && state !== NodeStatusState.DOWN;
  }

  keepsQuorumWithout(host: string): boolean {
    return (
      2 * this.reachableManagers.filter(({ id }) => !this.isOn(id, host)).length >
      this.managers.length
    );
  }

  /** Whether another host takes tasks with these constraints. */
  hasOther(host: string, constraints: readonly string[]): boolean {
    const fits = constraintTest(constraints);
    return this.nodes.some((node) => !this.isOn(node.id, host) && isAvailable(node) && fits(node));
  }
}
