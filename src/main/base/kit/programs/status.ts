/** Whether this host's rsync, restic and nft can be used. Each is tried once, and again when its file changes. */
import { constants } from 'node:fs';
import { stat } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { NFT_NEEDS_ROOT, nftProblem } from '../../../../shared/host/nft.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import {
  notInstalled,
  type ProgramName,
  versionIn,
  versionProblem,
} from '../../../../shared/model/nodes/programs.ts';
import { printable } from '../../../../shared/restic/output.ts';
import type { ProgramStatus } from '../../../../shared/wire/gen/volume_jobs.ts';
import { execute, TRIALS } from './trials.ts';

/** A trial may fail for a reason that passes, such as an overloaded host. */
const RETRY_MS = 60_000;

/** A full or read-only temporary directory says nothing about the program, and must not keep volumes on a full disk. */
const NO_SCRATCH = /no space left|quota exceeded|read-only file system|mkdtemp/i;

type Outcome = { readonly status: ProgramStatus; readonly isFinal: boolean };
type Known = { readonly file: string; outcome: Promise<Outcome>; retryAtMs: number };

const known = new Map<ProgramName, Known>();

/** Identifies the file that the PATH leads to; empty if there is none. */
async function fileOf(name: ProgramName): Promise<string> {
  for (const directory of (process.env['PATH'] ?? '').split(delimiter).filter(Boolean)) {
    const found = await stat(join(directory, name)).catch(() => undefined);
    if (found?.isFile() === true && (found.mode & constants.S_IXUSR) !== 0)
      return [directory, found.ino, found.size, found.ctimeMs].join();
  }
  return '';
}

async function examine(name: ProgramName): Promise<Outcome> {
  let version = '';
  try {
    version = versionIn(await execute(name, [name === 'restic' ? 'version' : '--version']));
    const problem = versionProblem(name, version);
    if (problem === '') await TRIALS[name]();
    return { status: { name, version, problem }, isFinal: true };
  } catch (error) {
    const cause = printable(whyOf(error));
    if (name === 'nft' && nftProblem(cause) === NFT_NEEDS_ROOT)
      return { status: { name, version, problem: NFT_NEEDS_ROOT }, isFinal: true };
    const program = `${name} ${version}`.trim();
    const failed = `${program} fails a small test (${cause}); repair it or install another version`;
    return {
      status: { name, version, problem: NO_SCRATCH.test(String(error)) ? '' : failed },
      isFinal: false,
    };
  }
}

/** Never rejects. While nothing changes, it only looks at the program's file. */
export async function programStatus<Name extends ProgramName>(
  name: Name,
): Promise<ProgramStatus & { name: Name }> {
  const file = await fileOf(name);
  if (file === '') return { name, version: '', problem: notInstalled(name) };
  const before = known.get(name);
  const retryAtMs = Date.now() + RETRY_MS;
  const entry = before?.file === file ? before : { file, outcome: examine(name), retryAtMs };
  known.set(name, entry);
  const { status, isFinal } = await entry.outcome;
  if (!isFinal && Date.now() >= entry.retryAtMs) {
    // In the background: a program that hangs must not delay each of the node's reports.
    entry.retryAtMs = Infinity;
    void examine(name).then((outcome) =>
      Object.assign(entry, { outcome: Promise.resolve(outcome), retryAtMs: Date.now() + RETRY_MS }),
    );
  }
  return { ...status, name };
}
