/** Gives a starting task the single files that a restore has put into their volumes (DOC159). */
import { dirname } from 'node:path';
import type Docker from 'dockerode';
import { callOptional } from '../../../../shared/host/docker/calls.ts';
import { linkFile, takeRestored } from '../../../../shared/host/docker/file-volumes.ts';
import { whileLocked } from '../../../../shared/host/file-lock.ts';
import { fileVolumeName } from '../../../../shared/model/data/file-volumes.ts';
import { keptFileAt } from '../../../../shared/model/data/mount-labels.ts';
import { localDataOf } from '../../../../shared/model/data/pool.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import { containerLabelsOf } from '../../../../shared/model/tasks/host-access.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { FileMount } from './mounts.ts';

export async function takeRestoredFiles(
  docker: Docker,
  { spec, serviceAnnotations: annotations }: Task,
  files: readonly FileMount[],
): Promise<void> {
  const stack = stackOf({ spec: { annotations } });
  for (const { source, target, isShared } of files) {
    const kept = isShared === true ? keptFileAt(containerLabelsOf(spec), target) : undefined;
    // Only a node that runs as root can reach a volume's files, or gets such a volume.
    if (stack === undefined || kept === undefined || process.getuid?.() !== 0) continue;
    const volume = docker.getVolume(fileVolumeName(stack, kept.name));
    const found = await callOptional(() => volume.inspect());
    const dataPath = found && localDataOf(found)?.path;
    if (dataPath === undefined) continue;
    await whileLocked(dirname(source), 'r', async () => {
      await takeRestored(dataPath, source);
      // A one-off command may have a version of the file that is not deployed.
      if (!isRun(annotations)) await linkFile(dataPath, source);
    });
  }
}
