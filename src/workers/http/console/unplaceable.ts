/** Finds the services of a plan that none of the current nodes can run, by the scheduler's filters. */
import { decodeSpec, type Plan } from '../../../shared/client/deploy/steps.ts';
import { placementCause } from '../../../shared/client/diagnosis/diagnose-placement.ts';
import { networkDriver } from '../../../shared/model/networks/networks.ts';
import { AMOUNTS, amountText, reserved } from '../../../shared/model/placement/reserved.ts';
import { Network, type Node, Task } from '../../../shared/wire/gen/objects.ts';
import { NetworkSpec, ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { nodeFacts, profileOf } from '../../../shared/model/placement/facts.ts';
import { explanation, FILTERS, requirementsOf } from '../../../shared/model/placement/filters.ts';
import { Host } from '../../../shared/model/placement/host.ts';

/** As it will be once it is allocated. */
const newNetwork = (id: string, spec: NetworkSpec): Network =>
  Network.create({
    id,
    spec,
    driverState: { name: networkDriver(spec) },
  });

function obstacleOf(
  spec: ServiceSpec,
  nodes: readonly Node[],
  networks: readonly Network[],
): string | undefined {
  const task = Task.create({
    spec: spec.task,
    serviceAnnotations: spec.annotations,
    networks: spec.task.networks.map(({ target }) => ({
      network: networks.find(({ id }) => id === target),
    })),
  });
  const needs = requirementsOf(profileOf(task));
  const refusals = nodes.map((node) => new Host(nodeFacts(node)).refusals(needs)[0]);
  if (refusals.includes(undefined)) return undefined;
  const counts = FILTERS.map(({ name }) => refusals.filter((each) => each === name).length);
  const excess = AMOUNTS.find((amount) =>
    nodes.every(
      (node) => reserved(spec, amount) > (node.description?.resources?.[amount] ?? Infinity),
    ),
  );
  return (
    placementCause(task, nodes).detail ||
    (excess &&
      `it reserves ${amountText(excess, reserved(spec, excess))}, more than any node has`) ||
    explanation(counts, needs)
  );
}

/** One warning for each obstacle. In doubt a service fits: the room that other tasks take is not counted. */
export function unplaceableWarnings(
  { steps }: Pick<Plan, 'steps'>,
  nodes: readonly Node[],
  stored: readonly Network[],
): string[] {
  const created = steps.flatMap((step) =>
    step.op === 'create' && step.kind === 'network'
      ? newNetwork(step.id, decodeSpec(NetworkSpec, step.spec))
      : [],
  );
  const networks = [...stored, ...created];
  const names = new Map<string, string[]>();
  for (const step of steps) {
    if ((step.op !== 'create' && step.op !== 'update') || step.kind !== 'service') continue;
    const spec = decodeSpec(ServiceSpec, step.spec);
    if (spec.mode?.case === 'replicated' && spec.mode.value.replicas === 0n) continue;
    const obstacle = obstacleOf(spec, nodes, networks);
    if (obstacle !== undefined) names.getOrInsert(obstacle, []).push(step.name);
  }
  return Array.from(names, ([why, each]) => `no node can run ${each.join(', ')} now: ${why}`);
}
