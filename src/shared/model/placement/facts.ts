/** Extracts placement's inputs from stored nodes and tasks. */
import {
  hostPort,
  type GenericClaim,
  type GenericOffer,
  type GenericRequest,
  type NodeFacts,
  type Profile,
} from './profile.ts';
import { FACTS, hasFact } from '../nodes/facts.ts';
import { RUNTIME_LABEL, RUNTIME_NONE } from '../nodes/plugins.ts';
import { constraintSubject } from './constraints.ts';
import { networkNodeOf } from './network-limits.ts';
import { isAvailable, isOnlyDrained } from '../nodes/node-status.ts';
import { hasPortAddress } from '../networks/port-options.ts';
import { type HostNeeds, hostNeedsOf } from './host-needs.ts';
import { pluginsNeededBy } from '../nodes/plugins.ts';
import type { Node, Task } from '../../wire/gen/objects.ts';
import { PortConfigPublishMode, type GenericResource } from '../../wire/gen/types.ts';

/** Whether a node is available and has an executor. */
export function canRunTasks(node: Node): boolean {
  return isAvailable(node) && !hasFact(node, FACTS.runtime, RUNTIME_NONE);
}

export function nodeFacts(node: Node): NodeFacts {
  const { description } = node;
  const network = networkNodeOf(node);
  return {
    subject: constraintSubject(node),
    available: isAvailable(node),
    ...(isOnlyDrained(node) && { isDrained: true }),
    hasPlatform: description?.platform !== undefined,
    nanoCpus: description?.resources?.nanoCpus ?? 0,
    memoryBytes: description?.resources?.memoryBytes ?? 0,
    generic: offers(description?.resources?.generic ?? []),
    plugins: description?.engine?.plugins.map(({ type, name }) => ({ type, name })),
    ...(network && { network }),
  };
}

/**
 * Groups a node's generic resources by kind. Named resources are listed, and others are counted.
 */
function offers(resources: readonly GenericResource[]): GenericOffer[] {
  return claimsOf(resources);
}

/** Groups generic resources by kind, in order of first appearance. */
export function claimsOf(resources: readonly GenericResource[]): GenericClaim[] {
  const names = new Map<string, string[]>();
  const counts = new Map<string, number>();
  for (const { resource } of resources) {
    if (resource === undefined) continue;
    if (resource.case === 'namedResourceSpec') {
      const { kind, value } = resource.value;
      names.set(kind, [...(names.get(kind) ?? []), value]);
    } else {
      const { kind, value } = resource.value;
      counts.set(kind, (counts.get(kind) ?? 0) + value);
    }
  }
  return [
    ...[...names].map(([kind, named]) => ({ kind, names: named, count: 0 })),
    ...[...counts].map(([kind, count]) => ({ kind, names: [], count })),
  ];
}

/** Converts claims to the task's format: one entry per name, or one with the count. */
export function genericResources(claims: readonly GenericClaim[]): GenericResource[] {
  return claims.flatMap(({ kind, names, count }): GenericResource[] => {
    if (names.length === 0) {
      return [{ resource: { case: 'discreteResourceSpec', value: { kind, value: count } } }];
    }
    return names.map((value) => ({
      resource: { case: 'namedResourceSpec', value: { kind, value } },
    }));
  });
}

/** Whether a node offers the claimed resources, ignoring whether they are in use. */
export function isOffered(node: Node | undefined, claims: readonly GenericClaim[]): boolean {
  const offered = offers(node?.description?.resources?.generic ?? []);
  return claims.every(({ kind, names, count }) => {
    const ofKind = offered.filter((offer) => offer.kind === kind);
    if (names.length === 0) return ofKind.reduce((sum, offer) => sum + offer.count, 0) >= count;
    return names.every((name) => ofKind.some((offer) => offer.names.includes(name)));
  });
}

export function profileOf(task: Task): Profile {
  const { placement, resources } = task.spec;
  const reservations = resources?.reservations;
  const needs = hostNeedsOf(task.spec);
  const host: HostNeeds | undefined = hasPortAddress(task.serviceAnnotations.labels)
    ? { refusable: [], ...needs, portAddress: true }
    : needs;
  return {
    constraints: placement?.constraints ?? [],
    platforms: (placement?.platforms ?? []).map(({ os, architecture }) => ({ os, architecture })),
    nanoCpus: reservations?.nanoCpus ?? 0,
    memoryBytes: reservations?.memoryBytes ?? 0,
    generic: requestsOf(reservations?.generic ?? []),
    preferences: (placement?.preferences ?? []).flatMap(({ preference }) =>
      preference === undefined ? [] : [preference.value.spreadDescriptor],
    ),
    replicasMax: placement?.maxReplicas ?? 0,
    hostPorts: hostPortsOf(task.endpoint),
    plugins: pluginsNeededBy(task),
    runtime: task.serviceAnnotations.labels[RUNTIME_LABEL] ?? '',
    ...(host && { host }),
  };
}

/** Tasks request a count of each kind; a named resource counts as one. */
export function requestsOf(resources: readonly GenericResource[]): GenericRequest[] {
  return claimsOf(resources).map(({ kind, names, count }) => ({
    kind,
    count: count + names.length,
  }));
}

/** The host ports that a task with this endpoint occupies. */
export const hostPortsOf = (endpoint: Task['endpoint']): Profile['hostPorts'] =>
  (endpoint?.ports ?? [])
    .filter((port) => port.publishMode === PortConfigPublishMode.HOST && port.publishedPort > 0)
    .map((port) => hostPort(port.protocol, port.publishedPort));
