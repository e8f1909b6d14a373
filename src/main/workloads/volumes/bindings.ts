/** Which record governs each of a task's named volumes. */
import { constraintTest } from '../../../shared/model/placement/constraints.ts';
import { nodesOfGroup } from '../../../shared/model/data/data-groups.ts';
import { concurrencyOf, replicasShare } from '../../../shared/model/data/data-sharing.ts';
import {
  type Claimant,
  claimantOfSlot,
  dataUseOf,
  declaredTaskData,
} from '../../../shared/model/data/data.ts';
import { volumeNameOf } from '../../../shared/model/data/volume-names.ts';
import {
  isSticky,
  localVolumesOf,
  MODE_LABEL,
  parseMode,
} from '../../../shared/model/data/volumes.ts';
import { isKept } from '../../../shared/model/states.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { TaskSpec } from '../../../shared/wire/gen/specs.ts';
import type { Mount } from '../../../shared/wire/gen/types.ts';
import { VolumeMode, type VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import type { Stored } from '../../cluster/store/record-kind.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { policyModeOf, volumeRecords } from './stored.ts';
import { keptMountsOf, volumeMountsOf, keptSlotsOf } from './node-data/kept-volumes.ts';
import { fileMountsOf } from './node-data/file-volumes.ts';
import { isFileVolume } from '../../../shared/model/data/file-volumes.ts';
import { mountsOf } from '../../../shared/model/tasks/docker-socket.ts';

export function claimantOf(row: TaskRow): Claimant {
  const { spec, serviceAnnotations } = row.shared();
  return { spec, serviceAnnotations, serviceId: row.serviceId, slot: row.slot };
}

/** A mount whose volume has a record, or should get one. */
export type Binding = {
  readonly mount: Mount;
  /** The mount's source, expanded. */
  readonly name: string;
  /** The mode that the user has set, by a policy or a label. */
  readonly written: VolumeMode | undefined;
  readonly record: Stored<VolumeRecord> | undefined;
  /** Whether the record lists the service. If it does not, the service is about to share it. */
  readonly isUser: boolean;
  /** The slot that keeps the volume when the service has several. */
  readonly holder: number;
  /** Whether the binding holds only because the service has a single replica. */
  readonly isBySize: boolean;
  /** Whether it holds only because replicas share by default. The record then follows the holder's task, not this one. */
  readonly followsHolder: boolean;
  /** Whether it is an anonymous volume that the slot keeps, which the spec does not name. */
  readonly isAnonymous: boolean;
};

const NONE: readonly Binding[] = [];

/** Undefined for a global service, whose volumes belong to each node. */
export function replicatedServiceOf(view: View, claimant: Claimant): Service | undefined {
  const service = claimant.service ?? view.services.get(claimant.serviceId);
  const mode = service?.spec.mode?.case;
  return mode === 'replicated' || mode === 'replicatedJob' ? service : undefined;
}

/** The bindings of a task's mounts. Global services, and volumes of one node or task, have none. */
export function bindingsOf(view: View, claimant: Claimant): readonly Binding[] {
  const mounts = volumeMountsOf(view, claimant);
  const service = mounts.length === 0 ? undefined : replicatedServiceOf(view, claimant);
  if (service === undefined) return NONE;
  // A volume that is mounted twice is bound once, as writable if either mount is.
  const bindings = mounts
    .toSorted((a, b) => Number(b.readonly) - Number(a.readonly))
    .flatMap((mount) => bindingOf(view, service, claimant, mount) ?? []);
  return [...new Map(bindings.map((binding) => [binding.name, binding])).values()];
}

function bindingOf(
  view: View,
  service: Service,
  claimant: Claimant,
  mount: Mount,
): Binding | undefined {
  const use = dataUseOf(mount, claimant);
  if (use === undefined || use.scope === 'node' || use.scope === 'task') return undefined;
  const { name } = use;
  const isAnonymous = !mountsOf(claimant.spec).includes(mount) && !isFileVolume(name);
  const scope = isAnonymous ? 'slot' : use.scope;
  const written =
    policyModeOf(view, name, mount.source) ?? parseMode(mount.volumeOptions?.labels[MODE_LABEL]);
  if (written === VolumeMode.PER_NODE) return undefined;
  const records = volumeRecords.find(view, name);
  const own = records.find(({ value }) => userSlotOf(value, service) !== undefined);
  const record =
    own ??
    records.find(({ value }) => canShare(view, value, claimant.spec)) ??
    records.find(({ value }) => canBring(view, value, service)) ??
    records.find(({ value }) => isUnclaimed(value));
  const isOfAllSlots =
    scope === 'slot' ||
    isSerialJob(service) ||
    isSticky(written) ||
    (mount.readonly && isSticky(record?.value.mode));
  const holder = isAnonymous ? claimant.slot : holderOf(view, service, own?.value, claimant.slot);
  const followsHolder = !isOfAllSlots && holder !== claimant.slot;
  if (followsHolder && !replicasShare(service.spec, use, written)) return undefined;
  const isUser = own !== undefined;
  const isBySize = !isOfAllSlots && !isUser;
  return {
    mount,
    name,
    written,
    record,
    isUser,
    holder: holder ?? claimant.slot,
    isBySize,
    followsHolder,
    isAnonymous,
  };
}

const userSlotOf = ({ users }: VolumeRecord, { spec }: Service): number | undefined =>
  users.find(({ service }) => service === spec.annotations.name)?.slot;

/** Undefined for a service that had several replicas before it had a record. */
function holderOf(
  view: View,
  service: Service,
  own: VolumeRecord | undefined,
  slot: number,
): number | undefined {
  const { mode } = service.spec;
  if (mode?.case !== 'replicated') return undefined;
  const kept = own && userSlotOf(own, service);
  if (kept !== undefined && view.tasks.bySlot(service.id, kept).some(isKept)) return kept;
  if (mode.value.replicas <= 1n) return slot;
  return own === undefined ? undefined : 1;
}

export const isSerialJob = ({ spec }: Service): boolean =>
  spec.mode?.case === 'replicatedJob' && concurrencyOf(spec) === 1;

/** A service whose constraints exclude the home has other data under the same name. */
export function canShare(view: View, { home }: VolumeRecord, { placement }: TaskSpec): boolean {
  const node = view.nodes.get(home?.nodeId ?? '');
  return node === undefined || constraintTest(placement?.constraints ?? [])(node);
}

/** In a group, such a service gets the same data if a node suits all of them. The volume then has to move (DATA5). */
function canBring(view: View, { users, mode }: VolumeRecord, service: Service): boolean {
  const isOfStack = users.some((user) => {
    const other = view.services.byName(user.service);
    return other !== undefined && stackOf(other) === stackOf(service);
  });
  return isOfStack && isSticky(mode) && nodesOfGroup(service.spec, view.nodes.all()).length > 0;
}

/** Data that no service has used yet, as after the restore of a removed volume. The first one gets it on any node (VOL12). */
export const isUnclaimed = ({ users, mode }: VolumeRecord): boolean =>
  users.length === 0 && mode === VolumeMode.FOLLOW;

/** The names of the local volumes that a task can write to, tracked or not. */
export const writtenNamesOf = (view: View, row: TaskRow): string[] => [
  ...declaredTaskData(claimantOf(row)).flatMap(({ kind, writes, scope, name }) =>
    kind === 'volume' && writes && scope !== 'task' ? name : [],
  ),
  ...keptMountsOf(view, claimantOf(row)).map(({ source }) => source),
  ...fileMountsOf(view, claimantOf(row)).flatMap(({ source, readonly }) =>
    readonly ? [] : source,
  ),
];

/** The slots of a service that keep a volume which its other slots do not have. */
export function holderSlotsOf(view: View, service: Service): ReadonlySet<number> {
  const slots = localVolumesOf(service.spec.task).flatMap(({ source }) => {
    const { name, scope } = volumeNameOf(source, claimantOfSlot(service, 1));
    if (scope !== 'service') return [];
    return volumeRecords.find(view, name).flatMap(({ value }) => userSlotOf(value, service) ?? []);
  });
  // Of the replicas with anonymous volumes, the first one stays, as under Compose.
  const first = keptSlotsOf(view, service).find((slot) =>
    view.tasks.bySlot(service.id, slot).some(isKept),
  );
  return new Set(slots.length === 0 && first !== undefined ? [first] : slots);
}
