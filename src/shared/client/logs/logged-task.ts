/** A task's names in logs. */
import { SHORT_TASK_ID } from '../../model/monitoring/stored-lines.ts';
import { stackOf } from '../../stack/labels.ts';
import type { LoggedTask } from '../../wire/gen/log_store.ts';
import type { Task } from '../../wire/gen/objects.ts';
import { slotName } from '../task-order.ts';

export const loggedTaskOf = (task: Task): LoggedTask => ({
  taskId: task.id,
  serviceId: task.serviceId,
  serviceName: task.serviceAnnotations.name,
  slotName: slotName(task),
  stack: stackOf({ spec: { annotations: task.serviceAnnotations } }) ?? '',
  nodeId: task.nodeId,
});

/** `web.2.k3v8q1x0m5za`, which also works as a reference to the task. */
export const shortTaskName = (task: LoggedTask): string =>
  `${task.slotName}.${task.taskId.slice(0, SHORT_TASK_ID)}`;
