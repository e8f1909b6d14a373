/** Copies a changed file to the node of the task that waits for it (BIND34). A key is the ID of the file's secret. */
import { asksForOverlap } from '../../../../shared/model/data/data-sharing.ts';
import { keptVersionsOf } from '../../../../shared/model/data/mount-labels.ts';
import { isWanted } from '../../../../shared/model/states.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import { FilePart } from '../../../../shared/wire/gen/volumes.ts';
import {
  type Controller,
  type Leading,
  type Reconciliation,
  resultOf,
} from '../../../cluster/store/controller.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import type { VolumeInventory } from '../../../workloads/volumes/inventory.ts';
import type { FileTie } from '../../../workloads/volumes/node-data/file-copies.ts';
import { noteCopied } from '../../../workloads/volumes/node-data/file-moves.ts';
import { serviceMountsRecords } from '../../../workloads/volumes/node-data/stored.ts';
import { awaitedCopyOf, tasksWithFile } from './awaited-files.ts';
import { mayRun } from './stopping-writers.ts';

const POLL_MS = 500;
const RETRY_MS = 5000;

type Move = FileTie & { readonly row: TaskRow };

const isHeld = (row: TaskRow): boolean =>
  row.state === TaskState.READY && row.desiredState === TaskState.READY;

const movesOf = (view: View, secretId: string): readonly Move[] =>
  tasksWithFile(view, secretId)
    .filter(isHeld)
    .flatMap((row) => {
      const file = keptVersionsOf(row.shared().spec).find((each) => each.secretId === secretId);
      const tie = file && awaitedCopyOf(view, row, file);
      return tie === undefined ? [] : { ...tie, row };
    });

/** Whether the tasks that leave the source have written all that they will. With start-first, the old task runs on. */
function isSettled(view: View, { row, copy }: Move): boolean {
  const overlaps = asksForOverlap(view.services.get(row.serviceId)?.spec.update);
  const isLeaving = (other: TaskRow): boolean =>
    !isWanted(other) || (!overlaps && other.serviceId === row.serviceId && other.slot === row.slot);
  return !tasksWithFile(view, copy.secretId).some(
    (other) => other.nodeId === copy.nodeId && mayRun(other) && isLeaving(other),
  );
}

export function fileCopier(
  { store, env, log }: Leading,
  { askForFile }: VolumeInventory,
): Controller {
  /** The secrets of the files that have been changed. */
  const changed = new Set<string>();

  /** Returns the time of the next attempt if this one has failed. */
  function* carryOut({ row, file, copy }: Move): Reconciliation {
    if (askForFile === undefined) return env.nowMs() + RETRY_MS;
    // A row is valid only until the first wait.
    const { id, nodeId, serviceId, createdAtMs } = row;
    const stack = stackOf({ spec: { annotations: row.shared().serviceAnnotations } }) ?? '';
    const isAwaited = (view: View): boolean =>
      movesOf(view, file.secretId).some((move) => move.row.id === id);
    const failed = (cause: string): number => {
      log.warn({ taskId: id, file: file.name, cause }, 'cannot copy a changed file; retrying');
      return env.nowMs() + RETRY_MS;
    };
    for (let offset = 0; ;) {
      const readFile = FilePart.create({ path: copy.path, offset });
      const part = yield* resultOf(askForFile(copy.nodeId, { readFile }));
      if (typeof part === 'string') return failed(part);
      if (!store.head(isAwaited)) return undefined;
      const writeFile = part && { ...part, stack, name: file.name };
      const written = writeFile && (yield* resultOf(askForFile(nodeId, { writeFile })));
      if (typeof written === 'string') return failed(written);
      if (part === undefined || part.isLast) {
        yield (tx) =>
          noteCopied(
            tx,
            { nodeId, serviceId, createdAtMs },
            { source: copy, path: written?.path },
            env,
          );
        return undefined;
      }
      offset += part.data.length;
    }
  }

  return {
    name: 'changed files',
    hasUnlimitedWaits: true,
    get ignoresTasks() {
      return changed.size === 0;
    },
    onChanges(changes, enqueue) {
      for (const change of changes) {
        const isDue = change.kind === 'task' && isHeld(change.object);
        const files = isDue ? keptVersionsOf(change.object.shared().spec) : [];
        for (const { secretId } of files) if (changed.has(secretId)) enqueue(secretId);
        // A node that returns can give its files again.
        if (change.kind === 'node') for (const secretId of changed) enqueue(secretId);
        for (const { secretId } of serviceMountsRecords.of(change)?.value.changedFiles ?? []) {
          changed.add(secretId);
          enqueue(secretId);
        }
      }
    },
    *reconcile(secretId) {
      if (store.head((view) => view.secrets.get(secretId)) === undefined) changed.delete(secretId);
      const moves = store.head((view) => movesOf(view, secretId));
      const move = store.head((view) => moves.find((each) => isSettled(view, each)));
      const retryMs = move && (yield* carryOut(move));
      return moves.length === 0 ? undefined : (retryMs ?? env.nowMs() + POLL_MS);
    },
  };
}
