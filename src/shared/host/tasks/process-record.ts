/** What is remembered of a task's process across a crash of the worker: one small file a task. */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import type { ProcessIdentity } from './process-identity.ts';

export type ProcessRecord =
  | { readonly state: 'prepared' }
  /** About to be started: whether it was is to be found out. */
  | { readonly state: 'starting' }
  | { readonly state: 'started'; readonly identity: ProcessIdentity }
  /** Without an exit code nobody saw it end. */
  | { readonly state: 'ended'; readonly pid: number; readonly exitCode: number | undefined };

const NAME = 'record.json';

const sumOf = (record: object): number => crc32(JSON.stringify(record));

/** Of a record that the disk has changed it is only known that there may be a process. */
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

/** Replaces the record as a whole; does nothing when the task was removed meanwhile. */
export function writeRecord(directory: string, record: ProcessRecord): void {
  if (!existsSync(directory)) return;
  const path = join(directory, NAME);
  const text = JSON.stringify({ ...record, sum: sumOf(record) });
  writeFileSync(`${path}.new`, text, { mode: 0o600, flush: true });
  renameSync(`${path}.new`, path);
}
