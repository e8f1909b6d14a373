/** What a state directory holds about the node's executor: `worker/executor.json`, and older traces. */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import * as v from 'valibot';
import { writeFileAtomic } from '../../../../shared/host/files.ts';

const Record = v.object({
  executor: v.picklist(['docker', 'process', 'simulated', 'none']),
  /** The socket at which the node's Docker Engine has responded. */
  socket: v.optional(v.string()),
});

export type ExecutorRecord = v.InferOutput<typeof Record>;

export type ExecutorHistory = {
  readonly record: ExecutorRecord | undefined;
  /** There is a record, but it cannot be parsed. */
  readonly isDamaged: boolean;
  /** The node has been started before. A directory that was restored from a backup has not. */
  readonly hasRun: boolean;
  /** The process executor has been opened here at least once. */
  readonly hasProcessDirectory: boolean;
};

export const executorRecordPath = (stateDir: string): string =>
  join(stateDir, 'worker', 'executor.json');

export const processStateDir = (stateDir: string): string => join(stateDir, 'tasks');

/** Must be called before the task database is opened, which creates it. */
export async function readExecutorHistory(stateDir: string): Promise<ExecutorHistory> {
  const path = executorRecordPath(stateDir);
  const text = existsSync(path) ? await readFile(path, 'utf8') : undefined;
  const parsed = v.safeParse(v.pipe(v.string(), v.parseJson(), Record), text);
  const databases = ['sealed-tasks.mdb', 'tasks.mdb'].map((name) => join(dirname(path), name));
  return {
    record: parsed.success ? parsed.output : undefined,
    isDamaged: text !== undefined && !parsed.success,
    hasRun: text !== undefined || databases.some((file) => existsSync(file)),
    hasProcessDirectory: existsSync(processStateDir(stateDir)),
  };
}

/** Replaces the record atomically. */
export async function writeExecutorRecord(stateDir: string, record: ExecutorRecord): Promise<void> {
  await writeFileAtomic(executorRecordPath(stateDir), `${JSON.stringify(record)}\n`);
}
