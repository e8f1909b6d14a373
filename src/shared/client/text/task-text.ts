/** A task's state in words, for the CLI and the console. */
import { engineOutageOf, hasFailedDisk } from '../../model/nodes/engine-outage.ts';
import { isRestarting } from '../../model/nodes/node-status.ts';
import type { Task } from '../../wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../wire/gen/types.ts';
import { wordFor } from '../../spec/message-json.ts';
import type { TaskRow } from '../lists.ts';
import { diagnoseTask } from '../diagnosis/diagnose-task.ts';

export const stateWord = (state: TaskState): string => wordFor(TaskState, state);
export const imageOf = ({ spec }: Task): string =>
  spec.runtime?.case === 'container' ? spec.runtime.value.image : '';
/** Why the state of a task that had not ended may be out of date. */
export function doubtOf({ task, node }: TaskRow): string | undefined {
  if (task.status.state > TaskState.RUNNING) return undefined;
  if (hasFailedDisk(node)) return 'disk failed';
  if (engineOutageOf(node?.description) !== undefined) return 'engine down';
  if (isRestarting(node)) return 'node restarting';
  return node?.status.state === NodeStatusState.DOWN ? 'node down' : undefined;
}

export const errorText = ({ task, node, diagnosis = diagnoseTask(task, node) }: TaskRow): string =>
  diagnosis?.message ?? '';
