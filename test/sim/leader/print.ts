/** What is stored, for whoever replays a seed that fails. */
import { newestFirst } from '../../../src/main/orchestration/leader/services/core/tasks.ts';
import type { TaskRow, View } from '../../../src/main/cluster/store/view.ts';
import {
  NodeStatusState,
  TaskState,
  UpdateStatusUpdateState,
} from '../../../src/shared/wire/gen/types.ts';
import { nameIn } from './choices.ts';

/** A line for each node, service and task. */
export function* linesOf(view: View): Iterable<string> {
  for (const { id, status, spec } of view.nodes.all()) {
    yield `${id} ${nameIn(NodeStatusState, status.state)} availability ${spec.availability}`;
  }
  for (const { id, spec, updateStatus } of view.services.all()) {
    const { state = 0, message = '' } = updateStatus ?? {};
    const { mode, annotations } = spec;
    const slots = JSON.stringify(mode?.value, (_, value: unknown) =>
      typeof value === 'bigint' ? Number(value) : value,
    );
    yield `${annotations.name} ${mode?.case} ${slots} ${nameIn(UpdateStatusUpdateState, state)} ${message}`;
    const rows = newestFirst(view.tasks.byService(id)).toSorted((a, b) => a.slot - b.slot);
    for (const row of rows) yield `  ${taskLine(row)}`;
  }
}

function taskLine(row: TaskRow): string {
  const { runtime } = row.shared().spec;
  const image = runtime?.case === 'container' ? runtime.value.image : '';
  const states = `${nameIn(TaskState, row.state)} of ${nameIn(TaskState, row.desiredState)}`;
  const made = `v${row.specVersion} ${image}, made ${row.createdAtMs % 1e8}`;
  return `${row.slot} on ${row.nodeId} ${row.id} ${states} ${made} ${row.err || row.message}`;
}
