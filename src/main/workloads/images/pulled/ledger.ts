/**
 * The images that were pulled for tasks: one file for each, named by the hexadecimal part of its ID. Its lines
 * are the references that were pulled, and its modification time is the image's last use. The Docker executor
 * writes these files too.
 */
import { existsSync } from 'node:fs';
import { appendFile, mkdir, readdir, readFile, rm, stat, utimes } from 'node:fs/promises';
import { join } from 'node:path';

export type LedgerEntry = {
  readonly id: string;
  readonly references: readonly string[];
  readonly usedMs: number;
};

const fileOf = (directory: string, id: string): string => join(directory, id.replace(/^\w+:/, ''));

/** Least recently used first. */
export async function readLedger(directory: string): Promise<LedgerEntry[]> {
  const entries: LedgerEntry[] = [];
  for (const name of existsSync(directory) ? await readdir(directory) : []) {
    if (!/^[\da-f]{64}$/.test(name)) continue;
    const path = join(directory, name);
    const references = (await readFile(path, 'utf8')).split('\n').filter((line) => line !== '');
    entries.push({ id: `sha256:${name}`, references, usedMs: (await stat(path)).mtimeMs });
  }
  return entries.toSorted((a, b) => a.usedMs - b.usedMs);
}

export async function addToLedger(directory: string, id: string, reference: string): Promise<void> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await appendFile(fileOf(directory, id), `${reference}\n`);
}

export const markUsed = (directory: string, id: string, nowMs: number): Promise<void> =>
  utimes(fileOf(directory, id), nowMs / 1000, nowMs / 1000);

export const removeFromLedger = (directory: string, id: string): Promise<void> =>
  rm(fileOf(directory, id), { force: true });
