/** Notices changes to a copy since it was verified, from its metadata (VND20) and, in a pool, its checksums (VND34). */
import type { FilledDirectory, JobVolume, SpareCopy } from '../../shared/wire/gen/volume_jobs.ts';
import { timestampOf } from '../../shared/model/time.ts';
import type { DirectoryState } from '../../shared/host/docker/directory-state.ts';
import { Directory } from './directories.ts';
import type { VolumeEngine } from './engine.ts';
import type { JobResult } from './jobs.ts';
import { inboxBeside, siblingsOf } from './snapshots/bases.ts';
import { CONDEMNED, hasDamagedBlock, isSnapshotSeal, isUntouched } from './snapshots/seal.ts';
import { removeTree, type SnapshotStore } from './snapshots/store.ts';
import { markNow, type Survey, surveySince } from './survey.ts';

/** Every write, rename, `chmod` or `chown` changes a ctime. The listing also covers a repair of the file system. */
export const sealOf = ({ listing, ctimeSum }: Survey): string => `${listing} ${ctimeSum}`;

/** Older versions stored no seal, but the time of the verification. Data that was set aside has neither. */
async function hasChanged(
  { path }: Directory,
  { seal, verifiedMs }: DirectoryState,
  signal: AbortSignal,
): Promise<boolean> {
  if (seal !== undefined && !isSnapshotSeal(seal))
    return seal !== sealOf(await surveySince(path, markNow(), Infinity, signal));
  if (verifiedMs === undefined || (seal !== undefined && (await isUntouched(path, seal))))
    return false;
  const { recent, directoriesCtimeMs } = await surveySince(path, markNow(), verifiedMs + 1, signal);
  return recent.length > 0 || directoriesCtimeMs > verifiedMs;
}

/** For a standby's regular check, so it reads no file. */
export async function requireCopy(engine: VolumeEngine, name: string, id: string): Promise<void> {
  const directory = await Directory.find(engine, name, id);
  if (directory !== undefined && (await directory.state()).seal !== CONDEMNED) return;
  const what = directory === undefined ? 'was deleted' : 'differs from the original';
  throw new Error(`its copy of volume ${name} ${what}; the next copy replaces it`);
}

/** The job `CheckDirectories`. */
export async function checkDirectories(
  { engine, snapshots }: { readonly engine: VolumeEngine; readonly snapshots: SnapshotStore },
  volumes: readonly JobVolume[],
  acceptsChanges: boolean,
  signal: AbortSignal,
): Promise<JobResult> {
  const inspect = async (
    name: string,
    id: string,
  ): Promise<DirectoryState | 'gone' | 'changed'> => {
    const directory = id === '' ? undefined : await Directory.find(engine, name, id);
    const state = await directory?.state();
    if (directory === undefined || state?.completedBy === undefined) return 'gone';
    if (acceptsChanges) return state;
    if (await hasChanged(directory, state, signal)) return 'changed';
    if (!directory.isPooled || !(await hasDamagedBlock(snapshots, directory.path, signal)))
      return state;
    // The base shares the block, so the next copy must not build on it.
    for (const { data } of await siblingsOf(directory.path, name))
      await removeTree(inboxBeside(data).path);
    return 'changed';
  };
  const filled: FilledDirectory[] = [];
  const changedIds: string[] = [];
  const spares: SpareCopy[] = [];
  for (const { recordId, name, directory, bytes } of volumes) {
    const found = await inspect(name, directory);
    if (found === 'changed') changedIds.push(recordId);
    else if (found !== 'gone') {
      const dataAt = found.capturedAtMs === undefined ? undefined : timestampOf(found.capturedAtMs);
      filled.push({ recordId, bytes: found.bytes ?? bytes, dataAt });
    }
  }
  for (const { recordId, name, spareDirectory } of filled.length < volumes.length ? volumes : []) {
    const found = await inspect(name, spareDirectory);
    if (typeof found !== 'string' && found.capturedAtMs !== undefined)
      spares.push({ recordId, capturedAt: timestampOf(found.capturedAtMs) });
  }
  return { filled, changedIds, spares };
}
