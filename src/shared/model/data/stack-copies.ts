/** The volumes that a stack's `copies` block keeps on one node, so that they fail over to one instant (DATA7, VMOV14). */
import type { Node } from '../../wire/gen/objects.ts';
import type { ServiceSpec, TaskSpec } from '../../wire/gen/specs.ts';
import { VolumeMode } from '../../wire/gen/volume_records.ts';
import { constraintSubject, constraintTest } from '../placement/constraints.ts';
import { HOST_FILTERS } from '../placement/host-filters.ts';
import { hostNeedsOf } from '../placement/host-needs.ts';
import { concurrencyOf, keepsReplicasApart } from './data-sharing.ts';
import { declaredSpecData } from './data.ts';
import { inherits, type StackPolicy } from './stack-policy.ts';
import { isLocalVolume } from './volumes.ts';

/** The names of those that the service writes to. Replicas with a volume each, or on several nodes, are meant to fail separately. */
export function stackCopiedVolumes(
  spec: ServiceSpec,
  policy: StackPolicy | undefined,
  modeOf: (name: string) => VolumeMode | undefined,
): readonly string[] {
  if (!policy?.settings?.copies?.count || keepsReplicasApart(spec)) return [];
  return declaredSpecData(spec)
    .filter(({ kind, writes, scope }) => kind === 'volume' && writes && scope === 'service')
    .flatMap(({ mount }) => (mount && isLocalVolume(mount) ? mount.source : []))
    .filter((name) => inherits(policy, { name, source: name }, 'copies'))
    .filter((name) => (modeOf(name) ?? VolumeMode.FOLLOW) === VolumeMode.FOLLOW);
}

export const constraintsOfAll = (specs: readonly ServiceSpec[]): readonly string[] =>
  [...new Set(specs.flatMap(({ task }) => task.placement?.constraints ?? []))].toSorted();

/**
 * The nodes that meet the constraints of all these services, and have their devices and room for all their reservations.
 * @param otherTasksOn the tasks of other services on a node
 */
export function nodesForAll(
  specs: readonly ServiceSpec[],
  nodes: readonly Node[],
  otherTasksOn: (node: Node) => readonly TaskSpec[] = () => [],
): readonly Node[] {
  const hasRoom = (node: Node, amount: 'nanoCpus' | 'memoryBytes'): boolean => {
    const reserved = (task: TaskSpec): number => task.resources?.reservations?.[amount] ?? 0;
    const needed = specs.reduce((sum, spec) => sum + concurrencyOf(spec) * reserved(spec.task), 0);
    if (needed === 0) return true;
    const taken = otherTasksOn(node).reduce((sum, task) => sum + reserved(task), 0);
    return taken + needed <= (node.description?.resources?.[amount] ?? 0);
  };
  const hasDevices = (node: Node): boolean => {
    const facts = { plugins: node.description?.engine?.plugins, subject: constraintSubject(node) };
    return specs
      .map(({ task }) => hostNeedsOf(task))
      .every(
        (host) =>
          host?.access === undefined || HOST_FILTERS.every(({ passes }) => passes(facts, { host })),
      );
  };
  return nodes
    .filter(constraintTest(constraintsOfAll(specs)))
    .filter(
      (node) => hasDevices(node) && hasRoom(node, 'nanoCpus') && hasRoom(node, 'memoryBytes'),
    );
}
