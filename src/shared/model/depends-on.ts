/** A service's start dependencies. They are stored in its labels, which every client preserves. */
import type { Service } from '../wire/gen/objects.ts';
import { LABELS } from './labels/table.ts';

const PREFIX = LABELS.dependsOn.key;

/** The state that a dependency must reach. */
export type Condition = 'started' | 'healthy' | 'completed';

/** Skein's and Compose's names for the conditions. */
const CONDITIONS: Readonly<Record<string, Condition>> = {
  started: 'started',
  healthy: 'healthy',
  completed: 'completed',
  service_started: 'started',
  service_healthy: 'healthy',
  service_completed_successfully: 'completed',
};

export type Need = {
  /** The other service's name. */
  readonly name: string;
  /** Undefined for an invalid label, which validation rejects. */
  readonly condition: Condition | undefined;
};

type Labels = Readonly<Record<string, string>>;
type Annotated = { readonly name: string; readonly labels: Labels };

export const conditionOf = (word: string): Condition | undefined =>
  Object.hasOwn(CONDITIONS, word) ? CONDITIONS[word] : undefined;

export const needsOf = (labels: Labels): readonly Need[] =>
  Object.entries(labels)
    .filter(([label]) => label.startsWith(PREFIX))
    .map(([label, word]) => ({ name: label.slice(PREFIX.length), condition: conditionOf(word) }));

export const dependsOn = ({ spec }: Service, other: Service): boolean =>
  needsOf(spec.annotations.labels).some(({ name }) => name === other.spec.annotations.name);

/** The services, and all that they depend on directly or through others. */
export function withDependencies<T extends { readonly spec: { readonly annotations: Annotated } }>(
  services: readonly T[],
  among: readonly T[],
): ReadonlySet<T> {
  const found = new Set(services);
  // A set's iterator also visits the entries that are added meanwhile.
  for (const { spec } of found) {
    for (const { name } of needsOf(spec.annotations.labels)) {
      const needed = among.find((each) => same(each.spec.annotations.name, name));
      if (needed !== undefined) found.add(needed);
    }
  }
  return found;
}

/** The labels with their dependencies replaced by these. */
export function withNeeds(labels: Labels, needs: readonly Need[]): Labels {
  const others = Object.entries(labels).filter(([label]) => !label.startsWith(PREFIX));
  const own = needs.map(({ name, condition = '' }) => [`${PREFIX}${name}`, condition]);
  return Object.fromEntries([...others, ...own]);
}

/** The validation errors of dependency labels. */
export function* needProblems(service: string, labels: Labels): Generator<string, void> {
  for (const { name, condition } of needsOf(labels)) {
    if (name === '') yield `the label ${PREFIX}NAME names no service`;
    else if (same(name, service)) yield `service ${service} cannot wait for itself`;
    if (condition === undefined) {
      const word = labels[`${PREFIX}${name}`] ?? '';
      yield `"${word}" is not a dependency condition; use started, healthy or completed`;
    }
  }
}

/** Service names are case-insensitive. */
const same = (a: string, b: string): boolean => a.toLowerCase() === b.toLowerCase();

/**
 * A dependency cycle from `service` back to itself; undefined if there is none.
 *
 * @param find looks up another service by name
 */
export function circleOf(
  { name: service, labels }: Annotated,
  find: (name: string) => Annotated | undefined,
): readonly string[] | undefined {
  const labelsOf = (name: string): Labels =>
    (same(name, service) ? labels : find(name)?.labels) ?? {};
  const seen = new Set<string>();
  const open: Path[] = [{ name: service, before: undefined }];
  for (let path = open.pop(); path !== undefined; path = open.pop()) {
    for (const { name } of needsOf(labelsOf(path.name))) {
      if (same(name, service)) return [...namesOn(path), service];
      if (seen.has(name.toLowerCase())) continue;
      seen.add(name.toLowerCase());
      open.push({ name, before: path });
    }
  }
  return undefined;
}

type Path = { readonly name: string; readonly before: Path | undefined };

function namesOn(last: Path): readonly string[] {
  const names: string[] = [];
  for (let path: Path | undefined = last; path !== undefined; path = path.before)
    names.push(path.name);
  return names.toReversed();
}

/** The services that are in a cycle or depend on one, by name: the remainder of a topological sort. */
function stuckAmong(services: readonly Annotated[]): ReadonlyMap<string, Annotated> {
  const stuck = new Map(services.map((service) => [service.name, service]));
  const waits = services.map(({ name, labels }) => {
    const needed = needsOf(labels).map((need) => need.name);
    return { name, open: new Set(needed.filter((other) => stuck.has(other))) };
  });
  const edges = waits.flatMap((waiter) => [...waiter.open].map((needed) => ({ needed, waiter })));
  const byNeeded = Map.groupBy(edges, ({ needed }) => needed);
  const started = waits.filter(({ open }) => open.size === 0);
  for (const { name } of started) {
    stuck.delete(name);
    for (const { waiter } of byNeeded.get(name) ?? []) {
      if (waiter.open.delete(name) && waiter.open.size === 0) started.push(waiter);
    }
  }
  return stuck;
}

/**
 * Cycles that have no service in common, each from a service back to it; at least one if there is any.
 * Visits each service once, and compares names exactly.
 */
export function* circlesAmong(
  services: readonly Annotated[],
): Generator<readonly [string, ...string[]], void> {
  const stuck = stuckAmong(services);
  const visited = new Set<string>();
  for (const start of stuck.keys()) {
    // Every stuck service waits for another stuck one, so the walk ends at a visited service.
    const path: string[] = [];
    let name = start;
    while (!visited.has(name)) {
      visited.add(name);
      path.push(name);
      const needs = needsOf(stuck.get(name)?.labels ?? {});
      name = needs.find((need) => stuck.has(need.name))?.name ?? name;
    }
    const at = path.indexOf(name);
    if (at !== -1) yield [name, ...path.slice(at + 1), name];
  }
}

/** `a waits for b, b waits for a`. */
export const circleText = (circle: readonly string[]): string =>
  circle
    .slice(1)
    .map((name, at) => `${circle[at]} waits for ${name}`)
    .join(', ');
