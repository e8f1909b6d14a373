/** The modes that a file sets for its volumes. They are stored apart from services, so no task restarts. */
import { modeName } from '../../shared/model/volumes.ts';
import { VolumeMode } from '../../shared/wire/gen/volume_records.ts';
import type { Cluster } from '../../shared/client/cluster.ts';
import { requireFeature } from '../../shared/client/features.ts';
import type { Applied, Change } from './changes.ts';
import type { VolumeSetting } from '../../shared/stack/volume-settings.ts';

async function setModes(
  cluster: Cluster,
  settings: readonly VolumeSetting[],
  dryRun: boolean,
): Promise<readonly Change[]> {
  // A file without modes must work under an older leader.
  if (settings.length > 0) await requireFeature(cluster, 'volumes');
  const changes: Change[] = [];
  for (const { name, mode } of settings) {
    const { changed, previous } = await cluster.volumes.SetMode({ name, mode, dryRun });
    const before = previous === VolumeMode.UNSET ? 'default' : modeName(previous);
    const details = [`mode: ${before} -> ${modeName(mode)}`];
    changes.push(
      changed
        ? { action: 'updated', kind: 'volume', name, details }
        : { action: 'unchanged', kind: 'volume', name },
    );
  }
  return changes;
}

/**
 * Sets the modes, or with `dryRun` only checks them, and then runs `applyRest`: a service's first task
 * must find the mode of its volume in place.
 */
export async function withVolumeModes(
  cluster: Cluster,
  { volumes, dryRun }: { readonly volumes: readonly VolumeSetting[]; readonly dryRun: boolean },
  applyRest: () => Promise<Applied>,
): Promise<Applied> {
  const changes = await setModes(cluster, volumes, dryRun);
  const applied = await applyRest();
  return { ...applied, changes: [...changes, ...applied.changes] };
}
