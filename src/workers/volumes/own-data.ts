/** Checks that a volume holds its record's data, so that nothing else is ever copied over good data. */
import { stat } from 'node:fs/promises';
import { readMarker, rememberedMarker } from '../../shared/host/docker/volume-files.ts';
import type { EngineVolume, VolumeEngine } from './engine.ts';
import type { VolumeRef } from './tools.ts';

export type Home = {
  readonly engine: VolumeEngine;
  /** Undefined in a companion: a Docker Engine does not update markers when it starts a task. */
  readonly markersDir: string | undefined;
};

export async function ownData(
  { engine, markersDir }: Home,
  { name, recordId, epoch }: VolumeRef,
): Promise<EngineVolume> {
  const volume = await engine.find(name);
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
