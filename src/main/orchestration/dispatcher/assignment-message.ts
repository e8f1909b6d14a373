/**
 * Encodes an `AssignmentsMessage` around existing bytes. A task's stored encoding is copied
 * unchanged instead of being rebuilt from an object.
 */
import { Config, Secret, Task } from '../../../shared/wire/gen/objects.ts';
import {
  AssignmentChangeAssignmentAction,
  AssignmentsMessageType,
} from '../../../shared/wire/gen/dispatcher.ts';
import { Writer } from '../../../shared/wire/runtime.ts';
import { withGateLabel } from '../leader/volumes/start-gate.ts';
import type { Delta, Dependency } from './core/assignments.ts';
import { type Given, NOTHING_GIVEN } from './driven-secrets.ts';
import { withNodeSocket } from './socket-mounts.ts';
import { withVolumesFrom } from '../leader/volumes/anonymous.ts';
import { withRestartLabel } from '../leader/volumes/restarts.ts';
import { withRegistryLogin } from '../../workloads/images/registries/stored.ts';
import { withPreviewLimits } from '../../workloads/previews/assigned-task.ts';
import type { View } from '../../cluster/store/view.ts';
import { guardedTask } from '../../workloads/volumes/guard.ts';

/** Field numbers, as tags of length-delimited fields. */
const TAG = {
  changes: (4 << 3) | 2,
  resultsIn: (3 << 3) | 2,
  appliesTo: (2 << 3) | 2,
  type: 1 << 3,
  assignment: (1 << 3) | 2,
  action: 2 << 3,
  task: (1 << 3) | 2,
  secret: (2 << 3) | 2,
  config: (3 << 3) | 2,
  /** The same in every object. */
  id: (1 << 3) | 2,
} as const;

const { UPDATE, REMOVE } = AssignmentChangeAssignmentAction;

const LARGE_SECRET_BYTES = 128 * 1024;

const writer = new Writer();

/** One change: action, then the assignment with its one item. Written back to front. */
function writeChangeOf(itemTag: number, writeItem: () => void, action: number): void {
  const change = writer.length;
  if (action !== 0) {
    writer.varint(action);
    writer.varint(TAG.action);
  }
  const assignment = writer.length;
  const item = writer.length;
  writeItem();
  writer.close(item);
  writer.varint(itemTag);
  writer.close(assignment);
  writer.varint(TAG.assignment);
  writer.close(change);
  writer.varint(TAG.changes);
}

const writeSecret = (secret: Secret): void =>
  writeChangeOf(TAG.secret, () => Secret.write(writer, secret), UPDATE);

/** A removal carries `{ id }` alone. */
function writeRemoval(itemTag: number, id: string): void {
  const writeId = (): void => {
    writer.string(id);
    writer.varint(TAG.id);
  };
  writeChangeOf(itemTag, writeId, REMOVE);
}

/**
 * Writes nothing if the object was removed meanwhile, so that the task fails on the node with that
 * reason, or if a driver provides the secret.
 */
function writeDependency(view: View, { kind, id }: Dependency): void {
  if (kind === 'secret') {
    const secret = view.secrets.get(id);
    const isHere = secret !== undefined && !secret.internal && secret.spec.driver === undefined;
    if (isHere) writeSecret(secret);
    return;
  }
  const config = view.configs.get(id);
  if (config !== undefined) writeChangeOf(TAG.config, () => Config.write(writer, config), UPDATE);
}

/**
 * Takes the large secrets out of an incremental change, to be sent ahead of it in one message each. A message is
 * copied several times on its way, and the sent files of one task can take 16 MiB.
 */
export function splitDelta(
  view: View,
  delta: Delta,
): { ahead: readonly Dependency[]; rest: Delta } {
  const isLarge = ({ kind, id }: Dependency): boolean =>
    kind === 'secret' && (view.secrets.get(id)?.spec.data.length ?? 0) >= LARGE_SECRET_BYTES;
  const ahead = delta.complete ? [] : delta.dependencies.filter(isLarge);
  if (ahead.length === 0) return { ahead, rest: delta };
  return {
    ahead,
    rest: { ...delta, dependencies: delta.dependencies.filter((each) => !isLarge(each)) },
  };
}

/**
 * Encodes the message for `delta`. Secrets and configs precede the tasks that need them.
 *
 * @param sequence the number of the stream's previous message; 0 for the first.
 */
export function assignmentsMessage(
  view: View,
  delta: Delta,
  sequence: number,
  given: Given = NOTHING_GIVEN,
): Uint8Array {
  for (const id of given.dropped) writeRemoval(TAG.secret, id);
  for (const { kind, id } of delta.releasedDependencies.toReversed()) {
    writeRemoval(kind === 'secret' ? TAG.secret : TAG.config, id);
  }
  for (const id of delta.removedTasks.toReversed()) writeRemoval(TAG.task, id);
  for (const id of delta.tasks.toReversed()) {
    const row = view.tasks.get(id);
    if (row === undefined) continue;
    const mounted = withNodeSocket(view, row, withGateLabel(view, row, guardedTask(view, row)));
    const continued = withRestartLabel(view, row, withVolumesFrom(view, row, mounted));
    const changed = withPreviewLimits(view, row, withRegistryLogin(view, row, continued));
    if (changed === undefined) writeChangeOf(TAG.task, () => row.write(writer), UPDATE);
    else writeChangeOf(TAG.task, () => Task.write(writer, changed), UPDATE);
  }
  for (const secret of given.secrets) writeSecret(secret);
  for (const dependency of delta.dependencies.toReversed()) writeDependency(view, dependency);
  writer.string(String(sequence + 1));
  writer.varint(TAG.resultsIn);
  if (sequence > 0) {
    writer.string(String(sequence));
    writer.varint(TAG.appliesTo);
  }
  if (!delta.complete) {
    writer.varint(AssignmentsMessageType.INCREMENTAL);
    writer.varint(TAG.type);
  }
  return writer.finish();
}
