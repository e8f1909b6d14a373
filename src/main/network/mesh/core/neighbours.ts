/**
 * Workers that share a Docker Engine also share its bridges and their DNS names, so each receives the others'
 * tasks. A node with an engine of its own costs nothing. Pure.
 */
import {
  namedAttachments,
  reportedIdentity,
} from '../../../../shared/model/networks/named-places.ts';
import { factOf, FACTS } from '../../../../shared/model/nodes/facts.ts';
import { getsTraffic } from '../../../../shared/model/tasks/task-condition.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { type NeighbourTask, Neighbours } from '../../../../shared/wire/gen/routes.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { servesWhileStarting } from './starting.ts';

export class NeighbourIndex {
  readonly #hosts = new Map<string, Set<string>>();
  readonly #hostOf = new Map<string, string>();

  constructor(view: View) {
    for (const node of view.nodes.all()) this.#node(node.id, node);
  }

  /** Applies a commit. Returns whether any node may need an update. */
  commit(changes: readonly Change[]): boolean {
    let isNews = false;
    for (const change of changes) {
      if (change.kind === 'node') {
        const node = change.action === 'remove' ? undefined : change.object;
        if (this.#node(change.object.id, node)) isNews = true;
      } else if (change.kind === 'task' && this.#hostOf.size > this.#hosts.size) {
        const isListed =
          isThere(change.object) || (change.action === 'update' && isThere(change.old));
        isNews ||= isListed && this.#beside(change.object.nodeId).length > 0;
      }
    }
    return isNews;
  }

  /** The encoded tasks of a node's neighbours. */
  tasksFor(nodeId: string, view: View): Uint8Array {
    const rows = this.#beside(nodeId).flatMap((id) => view.tasks.byNode(id));
    const tasks = rows.filter(isThere).map((row) => reported(row, view));
    return Neighbours.encode(Neighbours.create({ tasks }));
  }

  /** The other nodes that share this node's engine. */
  #beside(nodeId: string): readonly string[] {
    const host = this.#hostOf.get(nodeId);
    const nodes = host === undefined ? undefined : this.#hosts.get(host);
    return nodes === undefined || nodes.size < 2 ? [] : [...nodes].filter((id) => id !== nodeId);
  }

  #node(id: string, node: Node | undefined): boolean {
    const host = factOf(node, FACTS.host);
    const before = this.#hostOf.get(id);
    if (host === before) return false;
    const hadNeighbours = this.#beside(id).length > 0;
    if (before !== undefined) {
      const nodes = this.#hosts.get(before);
      nodes?.delete(id);
      if (nodes?.size === 0) this.#hosts.delete(before);
    }
    this.#hostOf.delete(id);
    if (host !== undefined) {
      this.#hostOf.set(id, host);
      this.#hosts.set(host, (this.#hosts.get(host) ?? new Set()).add(id));
    }
    return hadNeighbours || this.#beside(id).length > 0;
  }
}

const isThere = ({ attached, state }: TaskRow): boolean =>
  attached && state >= TaskState.ASSIGNED && state <= TaskState.RUNNING;

function reported(row: TaskRow, view: View): NeighbourTask {
  const task = row.toTask();
  return {
    id: row.id,
    healthy: getsTraffic(row, view),
    lastResort: false,
    abandoned: false,
    starting: servesWhileStarting(row),
    places: namedAttachments(task, reportedIdentity(task, view.nodes.get(row.nodeId))),
  };
}
