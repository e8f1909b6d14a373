/** Why data of a volume has no record, without which it gets neither backups nor copies. */
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { claimantOfSlot, isNamedVolume } from '../../../shared/model/data/data.ts';
import { mountsOf } from '../../../shared/model/tasks/docker-socket.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { isLocalVolume } from '../../../shared/model/data/volumes.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import {
  VolumeMode,
  type VolumeRecord,
  type VolumeSettings,
} from '../../../shared/wire/gen/volume_records.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import type { View } from '../../cluster/store/view.ts';
import { bindingsOf } from './bindings.ts';
import { isSameMachine } from './machines.ts';
import { placedTasks, type ServiceMount, taskMounts } from './mounts.ts';
import { placeOf, settingsOf, volumePolicies, volumeRecords, stackPolicyOf } from './stored.ts';

/** A deploy stores the settings of its volumes before its services. */
const DEPLOY_MS = 10_000;
const FIRST_TASK_MS = 5 * 60_000;

type Cause = {
  readonly cause: string;
  readonly command: string;
  /** For a cause that usually passes: when it should have. */
  readonly fromMs?: number;
  readonly isExpected?: boolean;
};

/** When the volume's settings last changed. */
export function configuredMs(view: View, volume: Pick<VolumeRecord, 'name' | 'source'>): number {
  const policies = [volume.name, volume.source]
    .flatMap((key) => volumePolicies.find(view, key))
    .concat(stackPolicyOf(view, volume) ?? []);
  return Math.max(0, ...policies.map(({ id }) => millisOf(view.resources.get(id)?.meta.updatedAt)));
}

/** The latest `configuredMs` of the volumes. One from a clock that was ahead would cause retries without a delay. */
export const pastChangeMs = (
  view: View,
  records: readonly Pick<VolumeRecord, 'name' | 'source'>[],
  nowMs: number,
): number =>
  Math.max(0, ...records.map((record) => configuredMs(view, record)).filter((ms) => ms <= nowMs));

const serviceName = ({ service }: ServiceMount): string => service.spec.annotations.name;

const isGlobal = ({ service }: ServiceMount): boolean =>
  ['global', 'globalJob'].includes(service.spec.mode?.case ?? '');

const hasOtherDriver = (view: View, name: string): boolean =>
  [...view.services.all()]
    .flatMap(({ spec }) => mountsOf(spec.task))
    .some((mount) => isNamedVolume(mount) && mount.source === name && !isLocalVolume(mount));

/** For a volume without a record, or one that no task has written to. */
export function untrackedCause(
  view: View,
  { name, record, writtenMode }: NamedVolume,
  mounts: readonly ServiceMount[],
): Cause {
  const source = record?.source ?? mounts[0]?.mount.source ?? name;
  const policy = volumePolicies.find(view, name).length > 0 ? name : source;
  const update = (...flags: string[]): string => skeinCommand('volume', 'update', ...flags, policy);
  const unset = update('--no-backup', '--copies', '0');
  const changedMs = Math.max(configuredMs(view, { name, source }), millisOf(record?.since));
  if (mounts.length === 0 && hasOtherDriver(view, name)) {
    const cause =
      'it has another driver or driver options, as an NFS share does. Protect it where it is stored';
    return { cause, command: unset };
  }
  if (mounts.length === 0) {
    const cause = 'no service mounts a volume of this name. Mount it, or remove its settings';
    return { cause, command: unset, fromMs: changedMs + DEPLOY_MS };
  }
  if (mounts.some(({ isNamedPerNode }) => isNamedPerNode)) {
    const cause =
      'its name depends on the node or the task. Use a fixed name or {{.Task.Slot}}, or remove its settings';
    return { cause, command: unset };
  }
  const writers = mounts.filter(({ mount }) => !mount.readonly);
  const first = writers.find((each) => !isGlobal(each)) ?? writers[0];
  if (first === undefined) {
    const cause =
      'every service mounts it read-only, and such a volume is tracked only if a task has found it on exactly one node';
    return { cause, command: unset, fromMs: changedMs + DEPLOY_MS };
  }
  if (isGlobal(first)) {
    const cause = `service ${serviceName(first)} is global, so each node has a volume of its own. Use a replicated service with a placement constraint, or remove the volume's settings`;
    return { cause, command: unset };
  }
  if (writtenMode === VolumeMode.PER_NODE) {
    const cause =
      'its mode is per-node, so each node has a volume of its own. A volume that exists with driver options gets that mode too';
    return { cause, command: update('--mode', 'follow') };
  }
  const bound = writers.find(({ service, mount }) =>
    bindingsOf(view, claimantOfSlot(service, 1)).some((each) => each.mount.source === mount.source),
  );
  if (bound === undefined) {
    const cause = `service ${serviceName(first)} runs several tasks, so each node has a volume of its own. Mode follow keeps them on one node with one volume. If they run on several nodes now, scale to 1 first; the data on the other nodes is not merged`;
    return { cause, command: update('--mode', 'follow') };
  }
  const fromMs = Math.max(changedMs, millisOf(bound.service.meta.createdAt)) + FIRST_TASK_MS;
  const command = skeinCommand('service', 'ps', serviceName(bound));
  return { cause: 'no task has written to it yet', command, fromMs, isExpected: true };
}

/** For a volume with a record: tasks that write to a volume of its name on other nodes. */
export function scatteredCause(
  view: View,
  { name }: VolumeRecord,
  mounts: readonly ServiceMount[],
): string | undefined {
  const homes = volumeRecords.find(view, name).map(({ value }) => value.home?.nodeId ?? '');
  const [task] = placedTasks(view, mounts.map(serviceName), name)
    .filter(
      ({ state, nodeId }) =>
        state === TaskState.RUNNING && !homes.some((home) => isSameMachine(view, home, nodeId)),
    )
    .filter((each) => taskMounts(view, each, name).some(({ readonly }) => !readonly))
    .toSorted((a, b) => a.nodeId.localeCompare(b.nodeId));
  const node = view.nodes.get(task?.nodeId ?? '');
  if (task === undefined || node === undefined) return undefined;
  return (
    `service ${task.shared().serviceAnnotations.name} writes to a separate volume of this name on node ` +
    `${placeOf(node).hostname}. Run its tasks on one node, or give each a volume with {{.Task.Slot}}`
  );
}

/** A volume's own settings replace those of its template. That is only known to be intended if they are the newer ones. */
export function overriddenSettings(
  view: View,
  { name, source }: VolumeRecord,
): VolumeSettings | undefined {
  const isTemplateNewer =
    configuredMs(view, { name: source, source }) > configuredMs(view, { name, source: name });
  return isTemplateNewer ? settingsOf(view, { name: source, source }) : undefined;
}
