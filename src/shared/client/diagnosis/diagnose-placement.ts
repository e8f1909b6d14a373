/**
 * Why the scheduler finds no node for a task. Its error only counts nodes, in SwarmKit's words; this adds the names
 * of the constraint, the nodes or the driver, by asking its filters about the current nodes.
 */
import { type Plugin, RUNTIME_NONE } from '../../model/nodes/plugins.ts';
import {
  type Constraint,
  constraintSubject,
  matchesConstraints,
  NODE_LABEL_PREFIX,
} from '../../model/placement/constraints.ts';
import { LABELS } from '../../model/labels/table.ts';
import { FREE_SPACE_ADVICE } from '../../model/nodes/disk-space.ts';
import { engineOutageOf } from '../../model/nodes/engine-outage.ts';
import { ARCHIVES_CONSTRAINT } from '../../model/data/sent-archives.ts';
import { HOST_ACCESS_CONSTRAINT } from '../../model/tasks/host-access.ts';
import { hasPlugin, pluginsNeededBy } from '../../model/nodes/plugins.ts';
import { isStopped } from '../../model/stopped.ts';
import type { Node, Service, Task } from '../../wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../wire/gen/types.ts';
import {
  type Diagnosis,
  type DiagnosisCode,
  nodeName,
  nodeNames,
  serviceObject,
  skeinCommand,
} from './diagnosis.ts';
import { FACTS, hasFact } from '../../model/nodes/facts.ts';
import { taskCause } from '../../model/tasks/task-cause.ts';
import { nodeFacts, profileOf } from '../../model/placement/facts.ts';
import { type FilterName, requirementsOf } from '../../model/placement/filters.ts';
import { Host } from '../../model/placement/host.ts';

export type PlacementCause = {
  readonly code: DiagnosisCode;
  /** What the scheduler's error does not say; empty if there is nothing to add. */
  readonly detail: string;
  readonly command: string;
};

/** @param task with its full spec */
export function placementCause(task: Task, nodes: readonly Node[]): PlacementCause {
  // A task of a global service has its node from the start.
  const candidates = task.nodeId === '' ? nodes : nodes.filter(({ id }) => id === task.nodeId);
  const needs = requirementsOf({ ...profileOf(task), constraints: writtenConstraints(task) });
  const refusals = new Map(
    candidates.map((node) => [node, new Host(nodeFacts(node)).refusals(needs)]),
  );
  const passing = (some: readonly Node[], ...filters: FilterName[]): readonly Node[] =>
    some.filter((node) => !refusals.get(node)?.some((name) => filters.includes(name)));
  const matching = passing(candidates, 'constraint');
  if (candidates.length === 0) return schedulerCause(task);
  if (matching.length === 0) return unmetConstraints(task, needs.constraints, candidates);
  const workers = matching.filter(hasExecutor);
  const usable = passing(workers, 'ready', 'engine');
  // The error names the node. Whoever drained it has left the volume there, as for a reboot.
  const isDrained = workers.length === 1 && workers.every((node) => outageOf(node) === 'drained');
  if (isDrained && taskCause(task.status) === 'volume-wait')
    return { code: 'node-drained', detail: '', command: skeinCommand('node', 'ls') };
  const isFull = passing(usable, 'disk').length === 0;
  const cause =
    usable.length === 0
      ? unavailable(workers, nodes)
      : (missingPlugin(task, usable) ?? (isFull ? fullDisks(usable) : undefined));
  return cause ?? schedulerCause(task, workers.length === 0 ? matching : []);
}

/** The constraints that Skein adds, in words. */
const ADDED = new Map([
  [HOST_ACCESS_CONSTRAINT, 'host access (a current Skein worker with Docker)'],
  [ARCHIVES_CONSTRAINT, 'sent directories (a current Skein worker with Docker, as root)'],
]);

const isWantedOrDone = ({ desiredState, status }: Task): boolean =>
  desiredState <= TaskState.RUNNING || status.state === TaskState.COMPLETE;

/** A global service that no node fits gets no task, so there is no error of the scheduler to show. */
export function diagnoseEmptyGlobal(
  service: Service,
  tasks: readonly Task[],
): Diagnosis | undefined {
  if (service.spec.mode?.case !== 'global' || isStopped(service.spec)) return undefined;
  if (tasks.some(isWantedOrDone)) return undefined;
  const needs = (service.spec.task.placement?.constraints ?? []).map(
    (each) => ADDED.get(each) ?? each,
  );
  const which = needs.length === 0 ? 'can run it' : `satisfies ${needs.join(' and ')}`;
  return {
    code: 'no-suitable-node',
    object: serviceObject(service),
    message: `the global service has no task, because no active node ${which}`,
    command: skeinCommand('node', 'ls'),
  };
}

/** The scheduler's error explains the constraint that host access adds, and it cannot be removed. */
const writtenConstraints = ({ spec }: Task): readonly string[] =>
  (spec.placement?.constraints ?? []).filter((each) => each !== HOST_ACCESS_CONSTRAINT);

const satisfies = (node: Node, constraints: readonly Constraint[]): boolean =>
  matchesConstraints(constraints, constraintSubject(node));

const constraintText = ({ key, operator, value }: Constraint): string => key + operator + value;

function unmetConstraints(
  task: Task,
  constraints: readonly Constraint[],
  nodes: readonly Node[],
): PlacementCause {
  const unmet = constraints.filter((each) => !nodes.some((node) => satisfies(node, [each])));
  const list = (unmet.length > 0 ? unmet : constraints).map(constraintText).join(', ');
  const which =
    unmet.length === 0
      ? `the constraints ${list} together`
      : `the constraint${unmet.length > 1 ? 's' : ''} ${list}`;
  const label = unmet.find(
    ({ key, operator }) => operator === '==' && key.toLowerCase().startsWith(NODE_LABEL_PREFIX),
  );
  const pair = label && `${label.key.slice(NODE_LABEL_PREFIX.length)}=${label.value}`;
  const at = constraints.findIndex((each) => unmet.length === 0 || unmet.includes(each));
  const written = writtenConstraints(task)[at];
  const command =
    pair === undefined
      ? skeinCommand('service', 'update', '--constraint-rm', written ?? '', serviceName(task))
      : skeinCommand('node', 'update', '--label-add', pair, 'NODE');
  return { code: 'constraint-unmet', detail: `no node satisfies ${which}`, command };
}

const serviceName = ({ serviceAnnotations }: Task): string => serviceAnnotations.name;

const pluginsOf = ({ description }: Node): readonly Plugin[] | undefined =>
  description?.engine?.plugins;

/** A node whose Docker Engine is down also reports no runtime, but only for that time. */
const hasExecutor = (node: Node): boolean =>
  engineOutageOf(node.description) !== undefined || !hasFact(node, FACTS.runtime, RUNTIME_NONE);

const OUTAGES = ['drained', 'paused', 'down'] as const;

/** Why a node takes no new tasks; undefined if it does. */
function outageOf({ spec, status, description }: Node): (typeof OUTAGES)[number] | undefined {
  if (status.state !== NodeStatusState.READY || engineOutageOf(description) !== undefined) {
    return 'down';
  }
  if (spec.availability === NodeSpecAvailability.ACTIVE) return undefined;
  return spec.availability === NodeSpecAvailability.DRAIN ? 'drained' : 'paused';
}

/** For nodes that would fit, but none of which takes tasks. */
function unavailable(fitting: readonly Node[], all: readonly Node[]): PlacementCause | undefined {
  const groups = OUTAGES.map((outage) => ({
    outage,
    nodes: fitting.filter((node) => outageOf(node) === outage),
  })).filter(({ nodes }) => nodes.length > 0);
  const [first] = groups;
  const node = first?.nodes[0];
  if (first === undefined || node === undefined) return undefined;
  const states = groups.map(
    ({ outage, nodes }) => `${nodeNames(nodes)} ${nodes.length === 1 ? 'is' : 'are'} ${outage}`,
  );
  const detail =
    fitting.length === 1
      ? `the only eligible node, ${nodeName(node)}, is ${first.outage}`
      : `of the eligible nodes, ${states.join('; ')}`;
  const activate =
    // The patch tests the server before it ends its drain.
    LABELS.patching.key in node.spec.annotations.labels
      ? skeinCommand('cluster', 'patch')
      : skeinCommand('node', 'update', '--availability', 'active', referenceTo(node, all));
  const command = first.outage === 'down' ? skeinCommand('node', 'ls') : activate;
  return { code: `node-${first.outage}`, detail, command };
}

/** The host name, or the ID if the name is ambiguous or would be read as a flag. */
function referenceTo(node: Node, all: readonly Node[]): string {
  const name = nodeName(node);
  const isUnique = all.filter((other) => nodeName(other) === name).length === 1;
  return isUnique && !name.startsWith('-') ? name : node.id;
}

function fullDisks(nodes: readonly Node[]): PlacementCause {
  const detail = `on ${nodeNames(nodes)}, ${FREE_SPACE_ADVICE}`;
  return { code: 'no-suitable-node', detail, command: skeinCommand('top', '--nodes') };
}

function missingPlugin(task: Task, nodes: readonly Node[]): PlacementCause | undefined {
  const missing = pluginsNeededBy(task).find(
    (plugin) => !nodes.some((node) => hasPlugin(pluginsOf(node), plugin)),
  );
  if (missing === undefined) return undefined;
  const lack = `which ${nodeNames(nodes)} ${nodes.length === 1 ? 'does' : 'do'} not have`;
  const network = task.networks.find(
    (each) =>
      each.network?.spec.ingress === false && each.network.driverState?.name === missing.name,
  )?.network;
  if (missing.type !== 'Network' || network === undefined) {
    return {
      code: 'plugin-missing',
      detail: `the task needs the ${missing.type.toLowerCase()} driver ${missing.name}, ${lack}`,
      command: skeinCommand('node', 'inspect', '--pretty', nodes[0]?.id ?? 'NODE'),
    };
  }
  const { name } = network.spec.annotations;
  return {
    code: 'network-driver-missing',
    detail:
      `network ${name} needs the ${missing.name} driver, ${lack}. ` +
      'Add a worker with Docker Engine, or use the host network (network_mode: host)',
    command: skeinCommand('service', 'update', '--network-rm', name, serviceName(task)),
  };
}

/** The scheduler's error is the best explanation. @param idle nodes that fit, but have no executor */
export function schedulerCause(task: Task, idle: readonly Node[] = []): PlacementCause {
  const cause = taskCause(task.status);
  const detail =
    idle.length === 0 ? '' : `the only eligible nodes have no executor: ${nodeNames(idle)}`;
  const command = skeinCommand('service', 'inspect', '--pretty', serviceName(task));
  const isKnown = cause === 'insufficient-resources' || cause === 'host-port-in-use';
  return { code: isKnown ? cause : 'no-suitable-node', detail, command };
}
