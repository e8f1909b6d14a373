/** The sources of a task's bind mounts that no record locates, and what the leader remembers about them (BIND8 to BIND10). */
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { groupNameOf } from '../../../../shared/model/data/data-groups.ts';
import {
  concurrencyOf,
  keepsReplicasApart,
  replicasShare,
} from '../../../../shared/model/data/data-sharing.ts';
import {
  claimantOfSlot,
  type Claimant,
  declaredTaskData,
} from '../../../../shared/model/data/data.ts';
import { hasMountLabel, mountLabel } from '../../../../shared/model/data/mount-labels.ts';
import { bindModeOf } from '../../../../shared/model/data/node-data.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { BindRecord, SourceUse } from '../../../../shared/wire/gen/mounts.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import type { View } from '../../../cluster/store/view.ts';
import { recordsAtOrAbove } from './bind-index.ts';
import { isGuarded, mountsRecordOf } from './stored.ts';

const PARENTS_MAX = 4;

/** A stored service, or one that a plan would create. */
export type Owner = Pick<Service, 'id' | 'spec'>;

export type Source = {
  readonly path: string;
  readonly writes: boolean;
  /** False if another service of the task's group mounts it. */
  readonly isOwn: boolean;
  /** Compose would create it. */
  readonly isCreatable: boolean;
  /** The spec has `create_host_path`, so any node creates it. */
  readonly isForced: boolean;
  /** Tasks on different nodes are meant to have different directories. */
  readonly isPerNode: boolean;
  readonly uses: readonly SourceUse[];
  /** The records of this directory, and of those that contain it, that have held data. */
  readonly guards: readonly BindRecord[];
};

/** Other services keep SwarmKit's way, which is to try one node after another. */
export const locatesSources = ({ annotations }: ServiceSpec): boolean =>
  hasComposeDefaults(annotations) || hasMountLabel(annotations.labels, 'createPath');

export function ownSources(view: View, { id, spec }: Owner, task: Claimant): readonly Source[] {
  const directories = declaredTaskData(task).filter(
    ({ kind, scope }) => kind === 'directory' && scope !== 'node' && scope !== 'task',
  );
  if (directories.length === 0) return [];
  const recorded = mountsRecordOf(view, id)?.sources ?? [];
  const tasks = concurrencyOf(spec);
  return Array.from(
    Map.groupBy(directories, ({ key }) => key),
    ([path, uses]) => ({
      path,
      writes: uses.some(({ writes }) => writes),
      isOwn: true,
      isCreatable: uses.every(
        ({ target }) => mountLabel(task.serviceAnnotations.labels, 'createPath', target) === 'true',
      ),
      isForced: uses.some(({ mount }) => mount?.bindOptions?.createmountpoint === true),
      isPerNode: uses.some((use) => {
        if (use.scope !== 'service') return false;
        if (!use.writes) return keepsReplicasApart(spec);
        return bindModeOf(spec) === 'unpinned' || (tasks > 1 && !replicasShare(spec, use));
      }),
      uses: recorded.filter((use) => use.path === path),
      guards: recordsAtOrAbove(view, path).filter(
        (record) => !record.isPortable && isGuarded(view, record),
      ),
    }),
  );
}

/**
 * The first service of a group chooses the node for the others, so their sources count too.
 *
 * @param tiedTo the nodes that have the task's recorded data. A directory that is recorded there is left out.
 */
export function sourcesOf(
  view: View,
  { owner, task, tiedTo }: { owner: Owner; task: Claimant; tiedTo: readonly string[] | undefined },
  services: Iterable<Owner>,
): readonly Source[] {
  if (!locatesSources(owner.spec)) return [];
  const own = ownSources(view, owner, task);
  if (tiedTo !== undefined) {
    const isRecorded = ({ path, guards }: Source): boolean =>
      guards.some((each) => each.path === path && tiedTo.includes(each.home?.nodeId ?? ''));
    return own.filter((source) => !isRecorded(source));
  }
  const group = groupNameOf(owner.spec);
  if (group === undefined) return own;
  const others = [...services]
    .filter((each) => groupNameOf(each.spec) === group && stackOf(each) === stackOf(owner))
    .flatMap((each) => ownSources(view, each, claimantOfSlot(each, 1)))
    .filter(({ path }) => own.every((source) => source.path !== path));
  return [...own, ...others.map((source) => ({ ...source, isOwn: false }))];
}

/** The directories that contain a source which may yet be created, the nearest first. */
export function parentsOf({ path, isCreatable, uses }: Source): readonly string[] {
  if (!isCreatable || uses.some(({ isStarted }) => isStarted)) return [];
  const names = path.split('/');
  return Array.from({ length: Math.min(names.length - 2, PARENTS_MAX) }, (_, up) =>
    names.slice(0, -1 - up).join('/'),
  );
}

/** The paths to ask the nodes about. */
export const pathsOf = (sources: readonly Source[]): readonly string[] => [
  ...new Set(
    sources.flatMap((source) => [
      source.path,
      ...source.guards.map(({ path }) => path),
      ...parentsOf(source),
    ]),
  ),
];
