/** Gives a starting task the single files that a restore has put into their volumes (DOC159). */
import { dirname } from 'node:path';
import type Docker from 'dockerode';
import { callOptional } from '../../../../shared/host/docker/calls.ts';
import { linkFile, takeRestored } from '../../../../shared/host/docker/file-volumes.ts';
import { whileLocked } from '../../../../shared/host/file-lock.ts';
import { fileVolumeName } from '../../../../shared/model/data/file-volumes.ts';
import { keptFileAt, keptVersionsOf } from '../../../../shared/model/data/mount-labels.ts';
import { localDataOf } from '../../../../shared/model/data/pool.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import { containerLabelsOf } from '../../../../shared/model/tasks/host-access.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { FileMount } from './mounts.ts';
import { replacedAtMs } from './volumes/volume-markers.ts';

/** The data directory of the volume for the task's file at this path; undefined if it has none. */
async function fileVolumeAt(
  docker: Docker,
  { spec, serviceAnnotations: annotations }: Task,
  target: string,
): Promise<string | undefined> {
  const stack = stackOf({ spec: { annotations } });
  const kept = keptFileAt(containerLabelsOf(spec), target);
  // Only a node that runs as root can reach a volume's files, or gets such a volume.
  if (stack === undefined || kept === undefined || process.getuid?.() !== 0) return undefined;
  const volume = docker.getVolume(fileVolumeName(stack, kept.name));
  const found = await callOptional(() => volume.inspect());
  return found && localDataOf(found)?.path;
}

/** When a restore last replaced one of the task's files; 0 if none has. */
export async function filesRestoredMs(docker: Docker, task: Task): Promise<number> {
  let lastMs = 0;
  for (const { target } of keptVersionsOf(task.spec)) {
    const dataPath = await fileVolumeAt(docker, task, target);
    if (dataPath !== undefined) lastMs = Math.max(lastMs, await replacedAtMs(dataPath));
  }
  return lastMs;
}

export async function takeRestoredFiles(
  docker: Docker,
  task: Task,
  files: readonly FileMount[],
): Promise<void> {
  for (const { source, target, isShared } of files) {
    const dataPath = isShared === true ? await fileVolumeAt(docker, task, target) : undefined;
    if (dataPath === undefined) continue;
    await whileLocked(dirname(source), 'r', async () => {
      await takeRestored(dataPath, source);
      // A one-off command may have a version of the file that is not deployed.
      if (!isRun(task.serviceAnnotations)) await linkFile(dataPath, source);
    });
  }
}
