/** Answers the leader's question what an archive would change in a volume (SENT9). */
import type Docker from 'dockerode';
import { call, ignoring } from '../../../../../shared/host/docker/calls.ts';
import { isArchivePath, unpackArchive } from '../../../../../shared/host/file-archive.ts';
import { localDataOf } from '../../../../../shared/model/data/pool.ts';
import { DEFAULT_ORIGIN } from '../../../../../shared/model/data/sent-archives.ts';
import { type PlannedArchive, SentChanges } from '../../../../../shared/wire/gen/consequences.ts';
import { SentVolume } from './sent-volume.ts';

export async function previewArchive(
  docker: Docker,
  { volume: name, outline, ignoredPaths }: PlannedArchive,
  abortSignal: AbortSignal,
): Promise<SentChanges> {
  const found = await ignoring(
    [404],
    call(() => docker.getVolume(name).inspect({ abortSignal })),
  );
  const data = found && localDataOf(found);
  if (data === undefined) return SentChanges.create();
  const options = { isReadOnly: false, base: DEFAULT_ORIGIN };
  await using volume = await SentVolume.open(data.path, options, abortSignal);
  return await volume.preview(unpackArchive(outline), ignoredPaths.filter(isArchivePath));
}
