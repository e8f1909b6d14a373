/** The state of a task's process, stored in one small file per task to survive a crash of the worker. */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import type { ProcessIdentity } from './process-identity.ts';

export type ProcessRecord =
  | { readonly state: 'prepared' }
  /** Written before the spawn: after a crash, the process may or may not exist. */
  | { readonly state: 'starting' }
  | { readonly state: 'started'; readonly identity: ProcessIdentity }
  /** The exit code is undefined if the exit was not observed. */
  | { readonly state: 'ended'; readonly pid: number; readonly exitCode: number | undefined };

const NAME = 'record.json';

const sumOf = (record: object): number => crc32(JSON.stringify(record));

/** A corrupt record is read as `starting`, because the process may exist. */
export function readRecord(directory: string): ProcessRecord | undefined {
  const path = join(directory, NAME);
  if (!existsSync(path)) return undefined;
  try {
    // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- written by writeRecord alone
    const { sum, ...record } = JSON.parse(readFileSync(path, 'utf8')) as ProcessRecord & {
      readonly sum?: number;
    };
    if (sum === undefined || sum === sumOf(record)) return record;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
  }
  return { state: 'starting' };
}

/** Replaces the record atomically. Does nothing if the task has been removed. */
export function writeRecord(directory: string, record: ProcessRecord): void {
  if (!existsSync(directory)) return;
  const path = join(directory, NAME);
  const text = JSON.stringify({ ...record, sum: sumOf(record) });
  writeFileSync(`${path}.new`, text, { mode: 0o600, flush: true });
  renameSync(`${path}.new`, path);
}
