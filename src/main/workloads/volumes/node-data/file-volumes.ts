/** The volumes through which written single files are backed up and restored (BIND42 to BIND44). */
import type { Claimant } from '../../../../shared/model/data/data.ts';
import { fileVolumeName } from '../../../../shared/model/data/file-volumes.ts';
import {
  hasMountAbility,
  type KeptVersion,
  keptVersionsOf,
} from '../../../../shared/model/data/mount-labels.ts';
import { isSkipped, stackPolicyName } from '../../../../shared/model/data/stack-policy.ts';
import { MODE_LABEL } from '../../../../shared/model/data/volumes.ts';
import { STACK_LABEL } from '../../../../shared/model/stack-names.ts';
import { isAlive } from '../../../../shared/model/states.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { Mount, MountType } from '../../../../shared/wire/gen/types.ts';
import type { VolumeRecord } from '../../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../../cluster/store/view.ts';
import { isSameMachine } from '../machines.ts';
import { volumePolicies, volumeRecords } from '../stored.ts';
import { changedCopiesOf, staysWith } from './file-copies.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';

export type FileVolume = { readonly name: string; readonly file: KeptVersion };

/** The service's files that can be in its stack's backups, whether or not they have their volumes yet. */
export function fileVolumesOf(
  view: View,
  spec: ServiceSpec,
  task = spec.task,
): readonly FileVolume[] {
  const files = keptVersionsOf(task);
  const stack = stackOf({ spec });
  if (files.length === 0 || stack === undefined) return [];
  const policy = volumePolicies.find(view, stackPolicyName(stack))[0]?.value;
  return files
    .filter((file) => staysWith(view, spec, file) && !isSkipped(policy, file.name))
    .map((file) => ({ name: fileVolumeName(stack, file.name), file }));
}

/** They bind the task like any other volume, but its node does not get them. */
export function fileMountsOf(view: View, task: Claimant): readonly Mount[] {
  if (keptVersionsOf(task.spec).length === 0) return [];
  const spec = (task.service ?? view.services.get(task.serviceId))?.spec;
  if (spec === undefined) return [];
  const labels = { [STACK_LABEL]: stackOf({ spec }) ?? '', [MODE_LABEL]: 'follow' };
  return fileVolumesOf(view, spec, task.spec)
    .filter(({ name }) => volumeRecords.find(view, name).length > 0)
    .map(({ name: source, file: { target, writes } }) =>
      Mount.create({
        type: MountType.VOLUME,
        source,
        target,
        readonly: !writes,
        volumeOptions: { labels },
      }),
    );
}

/** The changed file on the volume's node, of the version that the services have. Empty if none is known. */
export function filePathOf(view: View, { name, stack, home }: VolumeRecord): string {
  const files = [...view.services.all()]
    .filter((service) => stackOf(service) === stack && !isRun(service.spec.annotations))
    .flatMap(({ spec }) => fileVolumesOf(view, spec))
    .filter((each) => each.name === name);
  const copy = files
    .flatMap(({ file }) => changedCopiesOf(view, file))
    .findLast(({ nodeId }) => isSameMachine(view, nodeId, home?.nodeId ?? ''));
  return copy?.path ?? '';
}

/** COMPAT(0.8): A node that would back up such a volume as an empty one, and start a task without the restored file. */
export const olderNodeOf = (view: View): string | undefined =>
  [...view.nodes.all()].find(
    (node) =>
      isAlive(node) && hasMountAbility(node, 'files') && !hasMountAbility(node, 'file-volumes'),
  )?.description?.hostname;
