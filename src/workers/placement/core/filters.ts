/**
 * The filters that decide whether a node can run another task. They are checked in order, and the
 * first that fails is reported.
 */
import type { NetworkLimit } from '../../../shared/model/placement/network-limits.ts';
import type { NodeFacts } from '../../../shared/lanes/placement.ts';
import { matchesConstraints } from '../../../shared/model/placement/constraints.ts';
import { isDiskFailurePlugin, isOutagePlugin } from '../../../shared/model/nodes/engine-outage.ts';
import { HOST_FILTERS, HOST_SUPPORT_FILTER } from '../../../shared/model/placement/host-filters.ts';
import { isRefusedBy } from '../../../shared/model/placement/network-limits.ts';
import { hasPlatform, hasRuntime } from '../../../shared/model/nodes/node-fit.ts';
import { hasPlugin } from '../../../shared/model/nodes/plugins.ts';
import type { CompiledProfile } from './compiled-profile.ts';
import type { NodeTable } from './node-table.ts';
import { CAUSE_WORDS } from '../../../shared/model/tasks/task-cause.ts';
import { hasFullDisk } from '../../../shared/model/nodes/disk-space.ts';

/**
 * The input of the filters that depend on a node's other tasks. `nodes` has the free resources.
 * `replicas` counts the service's tasks on `node`, including those that are being replaced.
 */
type Rest = { readonly nodes: NodeTable; readonly node: number; readonly replicas: number };

/** The parts of a task's placement requirements that appear in the filters' messages. */
type Explained = Pick<CompiledProfile, 'runtime' | 'networkLimits' | 'host'>;

type Row<Asks extends string, Asked> = {
  readonly name: string;
  /**
   * What the filter's result depends on, which decides when a rejected task is retried.
   *
   * - `node`: only the node's attributes. Retry when they change.
   * - `rest`: the capacity that other tasks leave free. Retry when a task ends.
   */
  readonly asks: Asks;
  readonly passes: (asked: Asked, profile: CompiledProfile) => boolean;
  /** The text for users; `nodes` is, for example, `2 nodes`. */
  readonly describe: (nodes: string, profile: Explained) => string;
};

/** Builds the filter that enforces one kind of network limit (`kind` or `encryption`). */
const networkFilter = <Rule extends NetworkLimit['rule']>(rule: Rule) =>
  ({
    name: rule,
    asks: 'node',
    passes: ({ network }: NodeFacts, { networkLimits = [] }: CompiledProfile) =>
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
export function verdict(profile: CompiledProfile, facts: NodeFacts): number {
  for (const { at, passes } of OF_NODE) if (!passes(facts, profile)) return at;
  return PASSES;
}

/**
 * Returns the index of the first filter that fails, or `PASSES`.
 *
 * @param ofNode the result of `verdict` for the node
 */
export function firstRefusal(profile: CompiledProfile, ofNode: number, rest: Rest): number {
  for (const { at, passes } of OF_REST) {
    if (at > ofNode) break;
    if (!passes(rest, profile)) return at;
  }
  return ofNode;
}

/** Whether the node has enough free resources, and the host ports, for one more such task. */
export function hasLeft(nodes: NodeTable, node: number, profile: CompiledProfile): boolean {
  if (!hasPlainly(nodes, node, profile)) return false;
  return (
    !profile.takesMore ||
    (hasGenerically(nodes, node, profile) && nodes.portsFree(node, profile.hostPorts))
  );
}

/** Whether enough CPU and memory are free; a resource without a reservation is not checked. */
function hasPlainly(nodes: NodeTable, node: number, profile: CompiledProfile): boolean {
  const { nanoCpus, memoryBytes } = profile;
  if (nanoCpus > 0 && nanoCpus > nodes.freeNanoCpus(node)) return false;
  return memoryBytes === 0 || memoryBytes <= nodes.freeMemoryBytes(node);
}

function hasGenerically(nodes: NodeTable, node: number, profile: CompiledProfile): boolean {
  for (const { kind, count } of profile.generic) {
    if (nodes.freeGeneric(node, kind) < count) return false;
  }
  return true;
}

function isEngineDown({ plugins }: NodeFacts): boolean {
  return plugins?.some(isOutagePlugin) ?? false;
}

/** Whether the node has the volumes that the task needs. True if the task is tied to no node. */
export function isHome({ subject }: NodeFacts, { homes }: CompiledProfile): boolean {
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
