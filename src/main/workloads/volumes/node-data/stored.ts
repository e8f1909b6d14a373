/** The stored records of bind mounts and anonymous volumes. */
import { sharesData } from '../../../../shared/model/data/data-sharing.ts';
import { cleanPath, mountsOf } from '../../../../shared/model/tasks/docker-socket.ts';
import {
  anonymousTargetsOf,
  bindModeOf,
  dataBindsOf,
  writesDataBind,
} from '../../../../shared/model/data/node-data.ts';
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { BindRecord, ServiceMountsRecord } from '../../../../shared/wire/gen/mounts.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { RecordKind } from '../../../cluster/store/record-kind.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import { followsImage, keepsWrites } from '../../../../shared/model/data/sent-masks.ts';

/** By the name of the service, so that a service that is created again finds its directories. */
export const bindRecords = new RecordKind('bind', BindRecord, ({ service }) => service);

export const serviceMountsRecords = new RecordKind(
  'service-mounts',
  ServiceMountsRecord,
  ({ serviceId }) => serviceId,
);

export const mountsRecordOf = (view: View, serviceId: string): ServiceMountsRecord | undefined =>
  serviceMountsRecords.find(view, serviceId)[0]?.value;

/** Changes the service's record or creates it, unless that would change nothing. */
export function updateMountsRecord(
  tx: Transaction,
  serviceId: string,
  change: Partial<ServiceMountsRecord>,
  newId: () => string,
): void {
  const [stored] = serviceMountsRecords.find(tx, serviceId);
  const before = stored?.value ?? ServiceMountsRecord.create({ serviceId });
  const next = { ...before, ...change };
  if (deepEqual(next, before)) return;
  if (stored === undefined) serviceMountsRecords.create(tx, newId(), next);
  else serviceMountsRecords.update(tx, stored.id, next);
}

/**
 * Gives a service the default for new bind mounts (BIND1). The spec cannot hold it, because clients compare the
 * stored spec with their own.
 *
 * @param before the spec that an update replaces
 */
export function noteNewBinds(
  tx: Transaction,
  { id, spec }: Pick<Service, 'id' | 'spec'>,
  before: ServiceSpec | undefined,
  newId: () => string,
): void {
  const mode = spec.mode?.case;
  if (mode === 'global' || mode === 'globalJob') return;
  const isNew =
    before === undefined || dataBindsOf(before.task).length === 0
      ? dataBindsOf(spec.task).length > 0
      : writesDataBind(spec.task) && !writesDataBind(before.task);
  if (isNew) updateMountsRecord(tx, id, { staysByDefault: true }, newId);
}

/** Whether the directory has held data, and so is not created again (GONE1). `unpinned` says that there is none to keep. */
export function isGuarded(view: View, { service, isUsed }: BindRecord): boolean {
  const spec = view.services.byName(service)?.spec;
  return isUsed && (spec === undefined || bindModeOf(spec) !== 'unpinned');
}

export const guardedDirectories = (view: View): readonly BindRecord[] =>
  bindRecords.all(view).flatMap(({ value }) => (isGuarded(view, value) ? value : []));

/** Whether the service's task waits for the node that has its directories. */
export function staysWithBinds(view: View, { id, spec }: Service): boolean {
  const mode = bindModeOf(spec);
  if (mode !== undefined) return mode === 'pinned';
  return sharesData(spec) || mountsRecordOf(view, id)?.staysByDefault === true;
}

/**
 * The paths at which the tasks of a service have anonymous volumes. Those of a job last for one run by design.
 *
 * @param ofAnyImage also count what was reported for an earlier image, to which a rollback may return
 */
export function anonymousVolumesOf(
  view: View,
  { id, spec }: Service,
  { ofAnyImage }: { readonly ofAnyImage: boolean },
): readonly string[] {
  const { runtime } = spec.task;
  const isJob = spec.mode?.case === 'replicatedJob' || spec.mode?.case === 'globalJob';
  if (isJob || runtime?.case !== 'container') return [];
  const asked = anonymousTargetsOf(spec.task);
  const record = mountsRecordOf(view, id);
  if (record === undefined) return asked;
  const ofImage = ofAnyImage || record.image === runtime.value.image ? record.imageVolumes : [];
  const mounted = new Set(mountsOf(spec.task).map(({ target }) => cleanPath(target)));
  return [...asked, ...new Set([...ofImage, ...record.writtenImageVolumes]).difference(mounted)];
}

/** Those of the current image that may hold data to keep. */
export const anonymousDataOf = (view: View, service: Service): readonly string[] =>
  anonymousVolumesOf(view, service, { ofAnyImage: false }).filter(
    (target) => !followsImage(service.spec, target),
  );

/** Those that a task has written to, and that are kept (ANON6). */
export function writtenTargetsOf(view: View, service: Service): readonly string[] {
  const written = mountsRecordOf(view, service.id)?.writtenTargets ?? [];
  return anonymousVolumesOf(view, service, { ofAnyImage: true }).filter(
    (target) => written.includes(target) && keepsWrites(service.spec, target),
  );
}
