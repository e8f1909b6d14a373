/**
 * The filters that decide whether a node can run another task. They are checked in order, and the
 * first that fails is reported.
 *
 * They are the only answer to that question (PL87). The scheduler asks them through `verdict`, `firstRefusal` and
 * `hasLeft`, which allocate nothing. Whatever predicts or explains its decisions asks them through `Host.refusals`.
 */
import type { NetworkLimit } from './network-limits.ts';
import type { GenericRequest, NodeFacts, Profile } from './profile.ts';
import { type Constraint, matchesConstraints, parseConstraints } from './constraints.ts';
import { isDiskFailurePlugin, isOutagePlugin } from '../nodes/engine-outage.ts';
import { HOST_FILTERS, HOST_SUPPORT_FILTER } from './host-filters.ts';
import { isRefusedBy } from './network-limits.ts';
import { hasPlatform, hasRuntime } from '../nodes/node-fit.ts';
import { hasPlugin } from '../nodes/plugins.ts';
import { CAUSE_WORDS } from '../tasks/task-cause.ts';
import { hasFullDisk } from '../nodes/disk-space.ts';

/** A profile in the form that the filters read. */
export type Requirements = Pick<
  Profile,
  | 'platforms'
  | 'plugins'
  | 'runtime'
  | 'nanoCpus'
  | 'memoryBytes'
  | 'generic'
  | 'hostPorts'
  | 'outlastsDrain'
  | 'networkLimits'
> & {
  readonly constraints: readonly Constraint[];
  readonly homes?: Profile['homes'] | undefined;
  readonly dataNode?: string | undefined;
  readonly host?: Profile['host'] | undefined;
  /** The maximum replicas per node; Infinity for no limit. */
  readonly replicasMax: number;
};

export function requirementsOf(profile: Profile): Requirements {
  const parsed = parseConstraints(profile.constraints);
  return {
    ...profile,
    constraints: parsed.ok ? parsed.constraints : [],
    generic: summed(profile.generic),
    replicasMax: profile.replicasMax === 0 ? Infinity : profile.replicasMax,
  };
}

function summed(requests: readonly GenericRequest[]): GenericRequest[] {
  const counts = new Map<string, number>();
  for (const { kind, count } of requests) counts.set(kind, (counts.get(kind) ?? 0) + count);
  return [...counts].filter(([, count]) => count > 0).map(([kind, count]) => ({ kind, count }));
}

/** What other tasks leave free, by the node's number. */
export type Capacity = {
  freeNanoCpus(node: number): number;
  freeMemoryBytes(node: number): number;
  freeGeneric(node: number, kind: string): number;
  portsFree(node: number, hostPorts: readonly number[]): boolean;
};

/**
 * The input of the filters that depend on a node's other tasks. `nodes` has the free resources.
 * `replicas` counts the service's tasks on `node`, including those that are being replaced.
 */
type Rest = { readonly nodes: Capacity; readonly node: number; readonly replicas: number };

/** The parts of a task's placement requirements that appear in the filters' messages. */
type Explained = Pick<Requirements, 'runtime' | 'networkLimits' | 'host'>;

type Row<Asks extends string, Asked> = {
  readonly name: string;
  /**
   * What the filter's result depends on, which decides when a rejected task is retried.
   *
   * - `node`: only the node's attributes. Retry when they change.
   * - `rest`: the capacity that other tasks leave free. Retry when a task ends.
   */
  readonly asks: Asks;
  readonly passes: (asked: Asked, profile: Requirements) => boolean;
  /** The text for users; `nodes` is, for example, `2 nodes`. */
  readonly describe: (nodes: string, profile: Explained) => string;
};

/** Builds the filter that enforces one kind of network limit (`kind` or `encryption`). */
const networkFilter = <Rule extends NetworkLimit['rule']>(rule: Rule) =>
  ({
    name: rule,
    asks: 'node',
    passes: ({ network }: NodeFacts, { networkLimits = [] }: Requirements) =>
      !networkLimits.some((limit) => limit.rule === rule && isRefusedBy(limit, network)),
    describe: (nodes: string, { networkLimits = [] }: Explained) => {
      const causes = networkLimits.filter((limit) => limit.rule === rule).map(({ cause }) => cause);
      return `${causes.join(' and ')}, which rules out ${nodes}`;
    },
  }) as const;

export const FILTERS = [
  {
    name: 'ready',
    asks: 'node',
    // A node whose Docker Engine is down passes here, because a later filter gives a more precise
    // reason.
    passes: (facts, { outlastsDrain }) =>
      facts.available ||
      (outlastsDrain === true && facts.isDrained === true) ||
      isEngineDown(facts),
    describe: (nodes) => `${nodes} not available for new tasks`,
  },
  {
    name: 'failed disk',
    asks: 'node',
    passes: ({ plugins }) => plugins?.some(isDiskFailurePlugin) !== true,
    describe: (nodes) => `the disk has failed on ${nodes}`,
  },
  {
    name: 'engine',
    asks: 'node',
    passes: (facts) => !isEngineDown(facts),
    describe: (nodes) => `Docker Engine is down on ${nodes}`,
  },
  {
    name: 'resource',
    asks: 'rest',
    passes: ({ nodes, node }, profile) =>
      hasPlainly(nodes, node, profile) && hasGenerically(nodes, node, profile),
    describe: (nodes) => `${CAUSE_WORDS.resources} on ${nodes}`,
  },
  {
    name: 'plugin',
    asks: 'node',
    passes: (facts, { plugins }) => plugins.every((plugin) => hasPlugin(facts.plugins, plugin)),
    describe: (nodes) => `missing plugin on ${nodes}`,
  },
  {
    name: 'runtime',
    asks: 'node',
    passes: (facts, { runtime }) => hasRuntime(facts.plugins, runtime),
    describe: (nodes, { runtime }) =>
      `no ${runtime === '' ? '' : `${runtime} `}runtime on ${nodes}`,
  },
  HOST_SUPPORT_FILTER,
  {
    name: 'constraint',
    asks: 'node',
    passes: ({ subject }, { constraints }) => matchesConstraints(constraints, subject),
    describe: (nodes) => `scheduling constraints not satisfied on ${nodes}`,
  },
  {
    name: 'platform',
    asks: 'node',
    passes: hasPlatform,
    describe: (nodes) => `unsupported platform on ${nodes}`,
  },
  ...HOST_FILTERS,
  {
    name: 'hostPort',
    asks: 'rest',
    passes: ({ nodes, node }, { hostPorts }) => nodes.portsFree(node, hostPorts),
    describe: (nodes) => `host-mode ${CAUSE_WORDS.hostPort} on ${nodes}`,
  },
  {
    name: 'maxReplicas',
    asks: 'rest',
    passes: ({ replicas }, { replicasMax }) => replicas < replicasMax,
    describe: () => `${CAUSE_WORDS.maxReplicas} limit exceed`,
  },
  {
    name: 'home',
    asks: 'node',
    passes: isHome,
    describe: (nodes) => `volume not on ${nodes}`,
  },
  networkFilter('kind'),
  networkFilter('encryption'),
  {
    name: 'disk',
    asks: 'node',
    // The node with the task's data passes even with a full disk: failing there is better than
    // starting elsewhere without the data.
    passes: ({ plugins, subject }, { dataNode }) =>
      !hasFullDisk(plugins) || subject.id === dataNode,
    describe: (nodes) => `no disk space on ${nodes}`,
  },
] as const satisfies readonly (Row<'node', NodeFacts> | Row<'rest', Rest>)[];

export type FilterName = (typeof FILTERS)[number]['name'];

/** The filter index that means no filter refuses. */
export const PASSES = 255;

/** The filter index that is reported for an unknown node: that of the `ready` filter. */
export const UNKNOWN = 0;

const OF_NODE = FILTERS.flatMap((row, at) => (row.asks === 'node' ? [{ at, ...row }] : []));
const OF_REST = FILTERS.flatMap((row, at) => (row.asks === 'rest' ? [{ at, ...row }] : []));

/**
 * Checks the filters that depend only on node attributes. Returns the index of the first that
 * fails, or `PASSES`.
 */
export function verdict(profile: Requirements, facts: NodeFacts): number {
  for (const { at, passes } of OF_NODE) if (!passes(facts, profile)) return at;
  return PASSES;
}

/**
 * Returns the index of the first filter that fails, or `PASSES`.
 *
 * @param ofNode the result of `verdict` for the node
 */
export function firstRefusal(profile: Requirements, ofNode: number, rest: Rest): number {
  for (const { at, passes } of OF_REST) {
    if (at > ofNode) break;
    if (!passes(rest, profile)) return at;
  }
  return ofNode;
}

/** Whether the node has enough free resources, and the host ports, for one more such task. */
export function hasLeft(
  nodes: Capacity,
  node: number,
  profile: Requirements & { readonly takesMore: boolean },
): boolean {
  if (!hasPlainly(nodes, node, profile)) return false;
  return (
    !profile.takesMore ||
    (hasGenerically(nodes, node, profile) && nodes.portsFree(node, profile.hostPorts))
  );
}

/** Whether enough CPU and memory are free; a resource without a reservation is not checked. */
function hasPlainly(nodes: Capacity, node: number, profile: Requirements): boolean {
  const { nanoCpus, memoryBytes } = profile;
  if (nanoCpus > 0 && nanoCpus > nodes.freeNanoCpus(node)) return false;
  return memoryBytes === 0 || memoryBytes <= nodes.freeMemoryBytes(node);
}

function hasGenerically(nodes: Capacity, node: number, profile: Requirements): boolean {
  for (const { kind, count } of profile.generic) {
    if (nodes.freeGeneric(node, kind) < count) return false;
  }
  return true;
}

function isEngineDown({ plugins }: NodeFacts): boolean {
  return plugins?.some(isOutagePlugin) ?? false;
}

/** Whether the node has the volumes that the task needs. True if the task is tied to no node. */
export function isHome({ subject }: NodeFacts, { homes }: Requirements): boolean {
  return homes === undefined || homes.includes(subject.id);
}

/**
 * Joins the failed filters' messages, by descending node count and then in filter order.
 *
 * @param counts how many nodes each filter rejected
 */
export function explanation(counts: ArrayLike<number>, profile: Explained): string {
  return FILTERS.map(({ describe }, at) => ({ describe, count: counts[at] ?? 0 }))
    .filter(({ count }) => count > 0)
    .toSorted((a, b) => b.count - a.count)
    .map(({ describe, count }) => describe(count === 1 ? '1 node' : `${count} nodes`, profile))
    .join('; ');
}

/** The text for a task that no node could be found for. */
export function noSuitableNode(counts: ArrayLike<number>, profile: Explained): string {
  const reasons = explanation(counts, profile);
  return reasons === '' ? 'no suitable node' : `no suitable node (${reasons})`;
}
