/**
 * Which node gets the next task, of those that can take one. All that makes one better than another stands here.
 *
 * 1. The preferences of the service, outermost first: each parts the nodes into branches, and `branchRank` says which
 *    branch is served. Between equal branches the one with the better node is.
 * 2. Within a branch the nodes with the fewest failures, where any has many (`Choice.taint`).
 * 3. Then `evenRank`, after the number of the service's own tasks on each node: tasks keep apart. Or `packedRank`: they
 *    keep together.
 *
 * Nothing is left to chance: the lower number decides in the end. Ranks are compared as numbers, and lower is better.
 */
import type { Level } from './compiled-profile.ts';
import { NODES_MAX, type NodeTable } from './node-table.ts';
import { ROOMS } from './room.ts';

/** More active tasks than this on a node make no difference to `packedRank`: the rest fits into a number beside it. */
const TASKS_MAX = 2 ** 20;

/** Fewer active tasks of all services, then more room. A ladder holds nodes in this order. */
export function evenRank(nodes: NodeTable, node: number): number {
  return (nodes.activeTasks(node) * ROOMS + ROOMS - 1 - nodes.room(node)) * NODES_MAX + node;
}

/** A node that has tasks before one that has none, then less room, then more active tasks. */
export function packedRank(nodes: NodeTable, node: number): number {
  const tasks = Math.min(nodes.activeTasks(node), TASKS_MAX - 1);
  const room = (tasks === 0 ? ROOMS : 0) + nodes.room(node);
  return (room * TASKS_MAX + TASKS_MAX - 1 - tasks) * NODES_MAX + node;
}

/** The node that a rank belongs to. */
export const nodeOfRank = (rank: number): number => rank - Math.floor(rank / NODES_MAX) * NODES_MAX;

/** The values of an affinity's branches. */
export const LIKED = 'liked';
export const OTHER = 'other';

/** Evenly over labels; with an affinity all to the nodes that are liked. @param tasks of the service in the branch */
export const branchRank = (by: Level['by'], value: string, tasks: number): number =>
  by === 'label' ? tasks : Number(value !== LIKED);
