/** Finds, for each replica, the task that ended last on this node. */
import { taskFilter } from '../../../shared/model/monitoring/stored-lines.ts';
import type { EndedTask, StoredLogSelector } from '../../../shared/wire/gen/log_store.ts';
import type { Block } from './block.ts';
import type { LogFile } from './log-file.ts';
import { blockFilter } from './scan.ts';

/** Only this many of a service's most recent tasks are considered. */
const TASKS_PER_SERVICE = 2000;

/** `services` has each service's files from the oldest. */
export async function endedTasks(
  services: readonly (readonly LogFile[])[],
  selector: StoredLogSelector,
): Promise<EndedTask[]> {
  const wants = taskFilter(selector);
  const bySlot = new Map<string, EndedTask>();
  for (const files of services) {
    let count = 0;
    for await (const { task, lastUs: endedUs } of lastBlocks(files, selector)) {
      const isLater = endedUs > (bySlot.get(task.slotName)?.endedUs ?? 0);
      if (isLater && wants(task)) bySlot.set(task.slotName, { task, endedUs });
      if (++count === TASKS_PER_SERVICE) break;
    }
  }
  return [...bySlot.values()];
}

/** The last block of each task that has ended, newest first. */
async function* lastBlocks(
  files: readonly LogFile[],
  selector: StoredLogSelector,
): AsyncGenerator<Block> {
  const blocksOf = blockFilter(selector);
  for (const file of files.toReversed()) {
    const wants = blocksOf(await file.summary());
    if (wants === undefined) continue;
    for (const header of (await file.headers()).toReversed()) {
      const block = header.hasEnded && wants(header.taskKey) ? file.read(header) : 'deleted';
      if (typeof block !== 'string') yield block;
    }
  }
}
