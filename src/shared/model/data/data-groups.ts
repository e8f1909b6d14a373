/**
 * Services that local data connects, and that therefore run on one node (DATA4). A deploy creates them one by one, so
 * each carries the labels that the leader needs to place it before the others exist.
 */
import { constraintTest } from '../placement/constraints.ts';
import type { Node } from '../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { type DataUse, enclosingPaths, isOnNode, declaredSpecData } from './data.ts';
import { mountsSocket } from '../tasks/docker-socket.ts';
import { containerLabelsOf, joinsOf } from '../tasks/host-access.ts';
import { LABELS } from '../labels/table.ts';

/** The name of one of the group's services. */
export const GROUP_LABEL = LABELS.dataGroup.key;
/** The placement constraints of all of them, separated by commas. */
export const GROUP_CONSTRAINTS_LABEL = LABELS.dataGroupConstraints.key;
/** What they reserved in all when they were first deployed: nano CPUs and bytes, separated by a comma. */
export const GROUP_RESERVATIONS_LABEL = LABELS.dataGroupReservations.key;

/** The group's tasks stay on one node even where no data holds them (HOST1). */
export const ONE_HOST_LABEL = LABELS.dataGroupOneHost.key;
/** Compose's `volumes_from`: names of services, each with an optional `:ro`, separated by commas. */
export const VOLUMES_OF_LABEL = LABELS.volumesOf.key;

export const needsOneHost = ({ annotations: { labels } }: ServiceSpec): boolean =>
  labels[ONE_HOST_LABEL] === 'true' && GROUP_LABEL in labels;

export const volumeSourcesOf = ({
  annotations,
}: ServiceSpec): readonly { readonly service: string; readonly readonly: boolean }[] =>
  (annotations.labels[VOLUMES_OF_LABEL]?.split(',') ?? []).map((text) => ({
    service: text.replace(/:ro$/, ''),
    readonly: text.endsWith(':ro'),
  }));

/** Whether services that share this data form a group. */
export const connectsServices = (use: DataUse): boolean => isOnNode(use) || use.kind === 'file';

export const isTmpfsVolume = ({ kind, scope, mount }: DataUse): boolean =>
  kind === 'volume' &&
  scope === 'service' &&
  mount?.volumeOptions?.driverConfig?.options['type'] === 'tmpfs';

/** Whether a plan for this service may depend on the nodes and on where tasks run. */
export const mayBeLinked = (spec: ServiceSpec): boolean =>
  mountsSocket(spec.task) ||
  joinsOf(containerLabelsOf(spec.task)).length + volumeSourcesOf(spec).length > 0 ||
  declaredSpecData(spec).some(isTmpfsVolume);

export const groupNameOf = ({ annotations }: ServiceSpec): string | undefined =>
  annotations.labels[GROUP_LABEL];

/** Its key in the store's index. */
export const groupKeyOf = (stack: string | undefined, spec: ServiceSpec): string =>
  `${stack ?? ''} ${groupNameOf(spec) ?? ''}`;

/** The nodes on which the whole group could run. None if it has no group, or if constraints keep the group apart. */
export function nodesOfGroup(spec: ServiceSpec, nodes: Iterable<Node>): readonly Node[] {
  if (groupNameOf(spec) === undefined) return [];
  const constraints = [
    ...(spec.annotations.labels[GROUP_CONSTRAINTS_LABEL]?.split(',') ?? []),
    ...(spec.task.placement?.constraints ?? []),
  ];
  return [...nodes].filter(constraintTest(constraints));
}

/** The groups of two or more members, where one writes data that another mounts. Members keep their order. */
export function connectedGroups<T>(
  members: readonly T[],
  usesOf: (member: T) => readonly DataUse[],
): readonly (readonly T[])[] {
  const parents = members.map((_, index) => index);
  const rootOf = (index: number): number => {
    let at = index;
    for (let parent = parents[at] ?? at; parent !== at; parent = parents[at] ?? at)
      at = parents[at] = parents[parent] ?? parent;
    return at;
  };
  const mounts = members.flatMap((member, index) => usesOf(member).map((use) => ({ use, index })));
  const firstUsers = new Map(mounts.toReversed().map(({ use, index }) => [use.key, index]));
  const written = mounts.flatMap(({ use }) => (use.writes ? use : []));
  const writtenKeys = new Set(written.map(({ key }) => key));
  const aroundWritten = new Set(written.flatMap(({ key }) => enclosingPaths(key)));
  for (const { use, index } of mounts) {
    for (const key of enclosingPaths(use.key)) {
      const other = firstUsers.get(key);
      if (other !== undefined && (writtenKeys.has(key) || aroundWritten.has(use.key)))
        parents[rootOf(index)] = rootOf(other);
    }
  }
  const groups = Map.groupBy(members, (_, index) => rootOf(index));
  return [...groups.values()].filter(({ length }) => length > 1);
}
