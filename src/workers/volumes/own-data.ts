/** Checks that a volume holds its record's data, so that nothing else is ever copied over good data. */
import { stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { writeFileAtomic } from '../../shared/host/files.ts';
import { parseFileVolume } from '../../shared/model/data/file-volumes.ts';
import { MARKER_FILE, markerText } from '../../shared/model/data/volume-marker.ts';
import { STACK_LABEL } from '../../shared/model/stack-names.ts';
import { readMarker, rememberedMarker } from '../../shared/host/docker/volume-files.ts';
import type { EngineVolume, VolumeEngine } from './engine.ts';
import type { VolumeRef } from './tools.ts';

export type Home = {
  readonly engine: VolumeEngine;
  /** Undefined in a companion: a Docker Engine does not update markers when it starts a task. */
  readonly markersDir: string | undefined;
};

/** No container mounts the volume of a single file, so none creates it, or keeps a prune from deleting it. */
async function createForFile(
  engine: VolumeEngine,
  { name, recordId: record, epoch }: VolumeRef,
): Promise<EngineVolume | undefined> {
  const stack = parseFileVolume(name)?.stack;
  if (stack === undefined) return undefined;
  const volume = await engine.create(name, { [STACK_LABEL]: stack });
  const marker = join(dirname(volume.path), MARKER_FILE);
  await writeFileAtomic(marker, markerText({ record, epoch }), { mode: 0o644 });
  return volume;
}

export async function ownData({ engine, markersDir }: Home, ref: VolumeRef): Promise<EngineVolume> {
  const { name, recordId, epoch } = ref;
  const volume = (await engine.find(name)) ?? (await createForFile(engine, ref));
  if (volume === undefined) throw new Error(`volume ${name} is missing`);
  await stat(volume.path);
  const marker = await readMarker(volume.path);
  if (marker?.record === recordId && marker.epoch > epoch) {
    throw new Error(`volume ${name} has newer data than the cluster knows of`);
  }
  if (markersDir === undefined || marker?.record === recordId) return volume;
  if (marker !== undefined) throw new Error(`volume ${name} belongs to another record`);
  const remembered = await rememberedMarker(markersDir, name);
  if (remembered?.record === recordId && remembered.epoch >= epoch) {
    throw new Error(`volume ${name} was deleted and created again, and may hold other data`);
  }
  return volume;
}
