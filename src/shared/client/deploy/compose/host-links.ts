/** Finds the services that need one host for another reason than their data (MNG63, MNG64). */
import { WeakCache } from '../../../kit/weak-cache.ts';
import { hasComposeDefaults } from '../../../model/compose-defaults.ts';
import { constraintTest } from '../../../model/placement/constraints.ts';
import { isTmpfsVolume, needsOneHost, volumeSourcesOf } from '../../../model/data/data-groups.ts';
import { concurrencyOf, keepsReplicasApart } from '../../../model/data/data-sharing.ts';
import { type DataUse, isOnNode, declaredSpecData } from '../../../model/data/data.ts';
import { joinsOf, OWN_CONSTRAINT } from '../../../model/tasks/host-access.ts';
import { containerOf } from '../../../spec/edit.ts';
import { DOCKER_LABEL } from '../../../stack/labels.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { getsComposeDefaults } from './compose-defaults.ts';
import { type Draft, nameOf } from '../draft.ts';
import { type SocketReader, socketReaders } from './socket-readers.ts';

export type HostLink = {
  readonly members: readonly ServiceSpec[];
  readonly reason: string;
  /** Whether a member cannot even start on another node. */
  readonly isStrict?: true;
};

const nameIn = ({ annotations }: ServiceSpec): string => annotations.name;
const constraintsOf = ({ task }: ServiceSpec): readonly string[] =>
  task.placement?.constraints ?? [];

const holdsOnNode = (use: DataUse): boolean => use.writes && isOnNode(use) && !isTmpfsVolume(use);

/** The services of the files that may be placed with others. */
export function groupable({ desired, current }: Draft): readonly ServiceSpec[] {
  if (desired.owner.label !== DOCKER_LABEL) return [];
  const stored = new Map(current.services.map((service) => [nameOf(service), service.spec]));
  const { others = [], pending = [] } = desired.selection ?? {};
  return [...desired.services, ...others, ...pending].filter(
    (spec) =>
      getsComposeDefaults(spec, stored.get(nameIn(spec)), current.managers) &&
      concurrencyOf(spec) < Infinity &&
      !keepsReplicasApart(spec),
  );
}

const isFree = (spec: ServiceSpec): boolean =>
  concurrencyOf(spec) <= 1 && constraintsOf(spec).every((text) => OWN_CONSTRAINT.test(text));

/**
 * The services that a reader may watch although none addresses it (MNG66). A reader that is added to a running stack
 * gets none: a new log viewer must not move services, or tie their volumes together.
 */
function watchedBy(owner: ServiceSpec, specs: readonly ServiceSpec[], draft: Draft) {
  const stored = draft.owned(draft.current.services);
  const wasGrouped = stored.some(
    ({ spec }) => nameIn(spec) === nameIn(owner) && needsOneHost(spec),
  );
  if (!isFree(owner) || (stored.length > 0 && !wasGrouped)) return [];
  return specs.filter((spec) => spec !== owner && isFree(spec));
}

function* linksAmong(specs: readonly ServiceSpec[], draft: Draft): Iterable<HostLink> {
  const byName = new Map(specs.map((spec) => [nameIn(spec), spec]));
  for (const { owner, reader, serves, isProxy } of socketReaders(specs)) {
    const addressing = specs.filter(serves);
    const served = addressing.length > 0 || isProxy ? addressing : watchedBy(owner, specs, draft);
    const reason = `${nameIn(reader)} finds containers through the Docker socket`;
    if (served.length > 0) yield { members: [owner, reader, ...served], reason };
  }
  for (const spec of specs) {
    for (const { namespace, service } of joinsOf(containerOf(spec).labels)) {
      const other = byName.get(service);
      const reason = `they share the ${namespace} namespace of ${service}`;
      if (other !== undefined) yield { members: [spec, other], reason, isStrict: true };
    }
    for (const { service } of volumeSourcesOf(spec)) {
      const other = byName.get(service);
      const reason = `they share the volumes of ${service}`;
      if (other !== undefined) yield { members: [spec, other], reason };
    }
  }
  const mounts = specs.flatMap((spec) =>
    declaredSpecData(spec)
      .filter(isTmpfsVolume)
      .map(({ name }) => ({ name, spec })),
  );
  // A single service counts too, because it may be scaled.
  for (const [name, users] of Map.groupBy(mounts, (each) => each.name))
    yield { members: users.map(({ spec }) => spec), reason: `they share the tmpfs volume ${name}` };
}

type Found = {
  readonly links: readonly HostLink[];
  readonly readers: readonly SocketReader[];
  readonly all: readonly ServiceSpec[];
};
const found = new WeakCache<Draft, Found>();

function foundIn(draft: Draft): Found {
  let known = found.get(draft);
  if (known === undefined) {
    const specs = [...draft.current.services.map(({ spec }) => spec), ...draft.desired.services];
    const all = [...new Map(specs.map((spec) => [nameIn(spec), spec])).values()];
    known = { links: [...linksAmong(groupable(draft), draft)], readers: socketReaders(all), all };
    found.set(draft, known);
  }
  return known;
}

export const hostLinks = (draft: Draft): readonly HostLink[] => foundIn(draft).links;

/** Whether a link or a constraint keeps the two on one node. */
function areTogether(a: ServiceSpec, b: ServiceSpec, draft: Draft): boolean {
  const [own, other] = [a, b].map((spec) =>
    constraintsOf(spec).map((text) => text.replaceAll(/\s/g, '')),
  );
  return (
    own?.some((text) => /^node\.(?:hostname|id)==/.test(text) && other?.includes(text)) === true ||
    hostLinks(draft).some(({ members }) =>
      [a, b].every((spec) => members.some((member) => nameIn(member) === nameIn(spec))),
    )
  );
}

/** Whether the service reads a socket, and may miss containers because they are on other nodes. */
export function missesContainers(spec: ServiceSpec, draft: Draft): boolean {
  const { readers, all } = foundIn(draft);
  return readers.some(({ owner, reader, serves }) => {
    if (nameIn(reader) !== nameIn(spec) || !hasComposeDefaults(spec.annotations)) return false;
    const served = all.filter(serves);
    // Tools for a swarm are constrained to its managers.
    if (served.length === 0)
      return !constraintsOf(owner).some((text) => /^\s*node\.role\s*==\s*manager/.test(text));
    return served.some((each) => !areTogether(owner, each, draft));
  });
}

/** Whether the service asks a reader to serve it, and every such reader may be on another node. */
export function mayBeMissed(spec: ServiceSpec, draft: Draft): boolean {
  const serving = foundIn(draft).readers.filter(({ serves }) => serves(spec));
  return (
    hasComposeDefaults(spec.annotations) &&
    serving.length > 0 &&
    serving.every(({ owner }) => !areTogether(owner, spec, draft))
  );
}

/** Why these services cannot come to one node, with the fix; undefined if they can. */
export function whyApart(group: readonly ServiceSpec[], { current }: Draft): string | undefined {
  const written = group.flatMap(constraintsOf);
  const suitable = current.nodes.filter(constraintTest(written));
  const canRun = (spec: ServiceSpec): boolean =>
    current.nodes.some(constraintTest(constraintsOf(spec)));
  if (suitable.length === 0 && group.every(canRun))
    return 'no node meets all their constraints; change those';
  const homes = group.flatMap((spec) => {
    const stored = current.services.find((service) => nameOf(service) === nameIn(spec));
    if (stored === undefined || !declaredSpecData(stored.spec).some(holdsOnNode)) return [];
    const ids = current.taskNodes?.get(stored.id) ?? [];
    // A service whose own constraints have changed takes its volumes along.
    return current.nodes
      .filter(({ id }) => ids.includes(id))
      .filter(constraintTest(constraintsOf(spec)));
  });
  const nodes = [...new Set(homes)];
  // The workers of one host share its address and its data.
  const hosts = new Set(nodes.map(({ id, status }) => status.addr || id));
  const isExcluded = suitable.length > 0 && nodes.some((node) => !suitable.includes(node));
  if (hosts.size < 2 && !isExcluded) return undefined;
  const where = nodes.map(({ id, description }) => description?.hostname ?? id).join(' and ');
  return `their data is on ${where}; bring it to one node that meets their constraints, with "skein volume move" or "skein volume adopt"`;
}

/** Joins the sets that have a member in common. */
export function mergedSets<T>(sets: readonly (readonly T[])[]): readonly (readonly T[])[] {
  const owners = new Map<T, Set<T>>();
  for (const members of sets) {
    const touched = new Set(members.map((member) => owners.get(member) ?? new Set([member])));
    const [largest = new Set<T>(), ...others] = [...touched].toSorted((a, b) => b.size - a.size);
    for (const member of [...members, ...others.flatMap((other) => [...other])])
      owners.set(member, largest.add(member));
  }
  return Array.from(new Set(owners.values()), (members) => [...members]);
}
