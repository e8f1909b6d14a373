/** Points the socket mounts of a Docker Engine's tasks at the Skein manager on its host (DSP20). */
import {
  guardedSocketMount,
  propagatingMount,
  socketFile,
  socketModeOf,
  withSocketMounts,
} from '../../../shared/model/tasks/docker-socket.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { isHandingBack, localManagerOf } from '../../../shared/model/nodes/local-manager.ts';
import type { Node, Task } from '../../../shared/wire/gen/objects.ts';
import { type Mount, NodeRole } from '../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';

function socketDirectory(view: View, node: Node | undefined): string | undefined {
  const local = node && isEngineNode(node) ? localManagerOf(node.spec) : undefined;
  if (local === undefined || view.nodes.get(local.nodeId)?.role !== NodeRole.MANAGER) {
    return undefined;
  }
  const isOver = [...view.clusters.all()].some(({ spec }) => isHandingBack(spec));
  return isOver ? undefined : local.sockets;
}

/** Undefined if the node gets the mounts as they are stored. */
function changeFor(view: View, row: TaskRow): ((mount: Mount) => Mount) | undefined {
  const mode = socketModeOf(row.shared());
  if (mode === undefined || mode === 'engine') return undefined;
  const node = view.nodes.get(row.nodeId);
  const directory = socketDirectory(view, node);
  // A leader that ignored the label may have stored the spec without its guard.
  if (directory === undefined) return mode === 'read-only' ? guardedSocketMount : undefined;
  // An engine that is a manager serves the swarm API itself.
  if (mode === 'cluster' && node?.role === NodeRole.MANAGER) return undefined;
  return (mount) => propagatingMount(mount, socketFile(directory, mode));
}

/** The task as its node gets it. Both `task` and the result are undefined where that is the stored task. */
export function withNodeSocket(view: View, row: TaskRow, task: Task | undefined): Task | undefined {
  const change = changeFor(view, row);
  if (change === undefined) return task;
  const whole = task ?? row.toTask();
  return { ...whole, spec: withSocketMounts(whole.spec, change) };
}
