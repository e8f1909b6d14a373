/**
 * The complete order in which eligible nodes get tasks. Nodes that could not start the slot's
 * earlier tasks (`Choice.avoid`) come after all others.
 *
 * 1. The service's preferences, outermost first. Each splits the nodes into branches, and
 *    `branchRank` picks one. Ties go to the branch with the better node.
 * 2. Within a branch, the lowest penalty for recent task failures (`Choice.taint`).
 * 3. To spread tasks: the service's task count on the node, and then `evenRank`. To pack tasks:
 *    `packedRank`.
 *
 * The order is deterministic: the lower node number breaks ties. Lower ranks are better.
 */
import type { Level } from './compiled-profile.ts';
import { NODES_MAX, type NodeTable } from './node-table.ts';
import { ROOMS } from './room.ts';

/** `packedRank` caps the active tasks at this, so that the rank fits in one number. */
const TASKS_MAX = 2 ** 20;

/**
 * The sort key for spreading: fewer active tasks of all services, then more free resources. Lower
 * is better. `Ladder` keeps nodes in this order.
 */
export function evenRank(nodes: NodeTable, node: number): number {
  return (nodes.activeTasks(node) * ROOMS + ROOMS - 1 - nodes.room(node)) * NODES_MAX + node;
}

/**
 * The sort key for `pack`: nodes with tasks before empty ones, then fewer free resources, then more
 * active tasks. Lower is better.
 */
export function packedRank(nodes: NodeTable, node: number): number {
  const tasks = Math.min(nodes.activeTasks(node), TASKS_MAX - 1);
  const room = (tasks === 0 ? ROOMS : 0) + nodes.room(node);
  return (room * TASKS_MAX + TASKS_MAX - 1 - tasks) * NODES_MAX + node;
}

/** Extracts the node number from a result of `evenRank` or `packedRank`. */
export const nodeOfRank = (rank: number): number => rank - Math.floor(rank / NODES_MAX) * NODES_MAX;

/** The keys of an affinity preference's two branches: nodes that match it, and all others. */
export const LIKED = 'liked';
export const OTHER = 'other';

/**
 * The sort key of a group of nodes under one preference; lower is better. A spread preference picks
 * the group with the fewest tasks, and an affinity picks the matching group.
 *
 * @param tasks the number of the service's tasks in the group
 */
export const branchRank = (by: Level['by'], value: string, tasks: number): number =>
  by === 'label' ? tasks : Number(value !== LIKED);
