/** Tasks as lists show them; why a task is not where it should be is never cut. */
import { millisOf } from '../../../shared/model/time.ts';
import type { Task } from '../../../shared/wire/gen/objects.ts';
import { PortConfig, PortConfigPublishMode, TaskState } from '../../../shared/wire/gen/types.ts';
import { unpinned } from '../../../shared/spec/image-names.ts';
import { portText } from '../../../shared/spec/syntax/ports.ts';
import { ageText } from './age.ts';
import { type Json, messageJson, timeText } from '../../../shared/spec/message-json.ts';
import { statusMessage, statusWord } from '../../../shared/client/text/node-text.ts';
import type { Column } from './table.ts';
import { slotName } from '../../../shared/client/task-order.ts';
import type { TaskRow } from '../../../shared/client/lists.ts';
import { stateWord, imageOf, doubtOf, errorText } from '../../../shared/client/text/task-text.ts';

const portsOf = ({ status, endpoint }: Task): readonly PortConfig[] =>
  status.portStatus?.ports ??
  (endpoint?.ports ?? []).filter(({ publishMode }) => publishMode === PortConfigPublishMode.HOST);

const hostnameOf = ({ task, node }: TaskRow, short: (id: string) => string): string =>
  node?.description?.hostname || short(task.nodeId);

function currentText(row: TaskRow, nowMs: number): string {
  const { state, timestamp } = row.task.status;
  const text = `${stateWord(state)} ${ageText(nowMs - millisOf(timestamp))}`;
  const doubt = doubtOf(row);
  return doubt === undefined ? text : `${text} (${doubt})`;
}

const SHORT_DIGEST = /(@sha256:[\da-f]{12})[\da-f]+$/;

/** The tag, with the start of the digest if the tasks have several images under that tag. */
function imageCell(rows: readonly TaskRow[]): Column<TaskRow>['cell'] {
  const byTag = Map.groupBy(new Set(rows.map(({ task }) => imageOf(task))), unpinned);
  return ({ task }) => {
    const image = imageOf(task);
    const isAmbiguous = (byTag.get(unpinned(image))?.length ?? 0) > 1;
    return isAmbiguous ? image.replace(SHORT_DIGEST, '$1') : unpinned(image);
  };
}

/** @param rows all those of the table */
export const taskColumns =
  (nowMs: number, rows: readonly TaskRow[] = []) =>
  (short: (id: string) => string): readonly Column<TaskRow>[] => [
    { title: 'id', cell: ({ task }) => short(task.id) },
    { title: 'name', cell: ({ task }) => slotName(task) },
    { title: 'image', cell: imageCell(rows) },
    { title: 'node', cell: (row) => hostnameOf(row, short) },
    { title: 'desired', cell: ({ task }) => stateWord(task.desiredState) },
    { title: 'current', cell: (row) => currentText(row, nowMs) },
    { title: 'error', wraps: 'below', cell: errorText },
    {
      title: 'ports',
      // Nobody answers for a task that does not run.
      cell: ({ task }) =>
        task.status.state === TaskState.RUNNING
          ? [...new Set(portsOf(task).map((port) => portText(port)))].join(', ')
          : '',
    },
  ];

export function taskJson({ task, node, diagnosis }: TaskRow): Json {
  const { status } = task;
  const container = status.runtimeStatus?.value;
  return {
    id: task.id,
    name: slotName(task),
    slot: task.slot,
    serviceId: task.serviceId,
    service: task.serviceAnnotations.name,
    nodeId: task.nodeId,
    node: node?.description?.hostname ?? null,
    nodeState: node === undefined ? null : statusWord(node),
    nodeMessage: node === undefined ? null : statusMessage(node),
    image: imageOf(task),
    desiredState: stateWord(task.desiredState),
    state: stateWord(status.state),
    since: status.timestamp === undefined ? null : timeText(status.timestamp),
    message: status.message,
    error: status.err,
    diagnosis: diagnosis ?? null,
    exitCode:
      container === undefined || status.state < TaskState.COMPLETE ? null : container.exitCode,
    containerId: container?.containerId ?? null,
    ports: portsOf(task).map((port) => messageJson(PortConfig, port)),
  };
}
