/** The modes that a file sets for its volumes. They are stored apart from services, so no task restarts. */
import { parseMode, volumeNameProblem } from '../model/volumes.ts';
import type { VolumeMode } from '../wire/gen/volume_records.ts';
import type { ClusterShape } from './schema.ts';

export type VolumeSetting = { readonly name: string; readonly mode: VolumeMode };

export function volumeSettingsOf(
  { volumes }: ClusterShape,
  refuse: (name: string, problem: string) => void,
): readonly VolumeSetting[] {
  return [...(volumes ?? [])].flatMap(([name, volume]) => {
    const mode = parseMode(volume?.mode);
    if (mode === undefined) return [];
    const problem = volumeNameProblem(name);
    if (problem !== undefined) refuse(name, problem);
    return [{ name, mode }];
  });
}
