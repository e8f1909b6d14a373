/** Keeps the records of bind mounts in step with the tasks that use them. Placement creates most records. */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { concurrencyOf, sharesData } from '../../../../shared/model/data/data-sharing.ts';
import { dataBindsOf } from '../../../../shared/model/data/node-data.ts';
import { hasEnded, isLive } from '../../../../shared/model/states.ts';
import { type BindRecord, ServiceMountsRecord } from '../../../../shared/wire/gen/mounts.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { claimantOf, isSerialJob } from '../../../workloads/volumes/bindings.ts';
import { isSameMachine, nodesOfMachine } from '../../../workloads/volumes/machines.ts';
import {
  afterStart,
  bindsOf,
  pathOf,
  writeBindRecord,
} from '../../../workloads/volumes/node-data/binds.ts';
import { bindRecords, serviceMountsRecords } from '../../../workloads/volumes/node-data/stored.ts';
import type {
  Controller,
  Enqueue,
  Leading,
  Reconciliation,
  Write,
} from '../../../cluster/store/controller.ts';
import { isGlobal } from '../services/core/rules.ts';
import { newestFirst } from '../services/core/tasks.ts';
import { hasStarted } from './evidence.ts';
import { noteStartedSources } from './source-pin.ts';
import { locatesSources } from '../../../workloads/volumes/node-data/sources.ts';

/** Precedes the ID of a service that may be gone. Any other key is the name of a service. */
const REMOVED = 'removed ';

export class BindMounts implements Controller {
  readonly name = 'bind mounts';
  readonly #leading: Leading;
  /** The names of the services that have had bind mounts in this term, by ID. */
  readonly #services = new Map<string, string>();

  constructor(leading: Leading) {
    this.#leading = leading;
  }

  get ignoresTasks(): boolean {
    return this.#services.size === 0;
  }

  onChanges(changes: readonly Change[], enqueue: Enqueue): void {
    for (const change of changes) {
      if (change.kind === 'task') {
        const name = this.#services.size > 0 && this.#services.get(change.object.serviceId);
        if (name && change.object.state >= TaskState.ASSIGNED) enqueue(name);
      } else if (change.kind === 'service') this.#onService(change, enqueue);
      else if (change.kind === 'resource' && change.action === 'create') {
        const serviceId = serviceMountsRecords.of(change)?.value.serviceId;
        if (serviceId !== undefined) enqueue(REMOVED + serviceId);
        const name = bindRecords.of(change)?.value.service;
        if (name !== undefined) enqueue(name);
      } else if (change.kind === 'node' && change.action === 'remove') {
        for (const { value } of this.#leading.store.view((view) => bindRecords.all(view)))
          enqueue(value.service);
      }
    }
  }

  #onService(
    { action, object }: Extract<Change, { readonly kind: 'service' }>,
    enqueue: Enqueue,
  ): void {
    const { id, spec } = object;
    const { name } = spec.annotations;
    const hasRecords = !isGlobal(object) || locatesSources(spec);
    if (hasRecords && dataBindsOf(spec.task).length > 0) this.#services.set(id, name);
    if (this.#services.has(id)) enqueue(name);
    if (action !== 'remove') return;
    // Its tasks still decide what becomes of a tentative home.
    const records = this.#leading.store.view((view) => bindRecords.find(view, name));
    if (!records.some(({ value }) => isTentative(value))) this.#services.delete(id);
    enqueue(REMOVED + id);
  }

  *reconcile(key: string): Reconciliation {
    const { store, env } = this.#leading;
    for (;;) {
      const write = store.head((view) =>
        key.startsWith(REMOVED)
          ? forgetService(view, key.slice(REMOVED.length))
          : nextWrite(view, key, env.newId),
      );
      if (write === undefined) return undefined;
      yield write;
    }
  }
}

function forgetService(view: View, serviceId: string): Write | undefined {
  const [record] = serviceMountsRecords.find(view, serviceId);
  if (record === undefined || view.services.get(serviceId) !== undefined) return undefined;
  // A deploy that creates the service again must learn where its written files are (CHG32).
  const changedFiles = record.value.changedFiles.filter(({ key }) => key !== '');
  if (changedFiles.length === 0) return (tx) => serviceMountsRecords.remove(tx, record.id);
  const rest = ServiceMountsRecord.create({ serviceId, changedFiles });
  return deepEqual(rest, record.value)
    ? undefined
    : (tx) => serviceMountsRecords.update(tx, record.id, rest);
}

function nextWrite(view: View, name: string, newId: () => string): Write | undefined {
  const service = view.services.byName(name);
  const ofSources = service && noteStartedSources(view, service, newId);
  if (ofSources !== undefined) return ofSources;
  const records = bindRecords.find(view, name);
  const slots = records.map(({ value }) => value.slot);
  const rows = service === undefined ? [] : newestFirst(tasksOf(view, service, slots));
  const ran = rows.filter(hasStarted);
  const started = ran.find((row) => bindsOf(view, claimantOf(row)).length > 0) ?? ran[0];
  // While a service is scaled down to one replica, it is not yet known which one remains.
  const isSettled =
    service !== undefined &&
    (isSerialJob(service) || rows.every(({ slot }) => slot === started?.slot));
  for (const bind of started === undefined ? [] : bindsOf(view, claimantOf(started))) {
    if (started === undefined || (bind.own === undefined && !isSettled && !bind.isShared)) continue;
    const next = afterStart(view, bind, started);
    if (next === undefined || deepEqual(next, bind.own?.value)) continue;
    if (next.readonly && !isLive(started)) continue;
    return (tx) => writeBindRecord(tx, bind, next, newId);
  }
  for (const { id, value } of records) {
    if (isNeeded(view, value, service, rows)) continue;
    const leaving = leavingWritersOf(view, value);
    if (leaving.length === 0) return (tx) => bindRecords.remove(tx, id);
    if (leaving.some(hasStarted))
      return (tx) => bindRecords.update(tx, id, { ...value, isUsed: true });
  }
  return undefined;
}

const isTentative = ({ isUsed, readonly }: BindRecord): boolean => !isUsed && !readonly;

const mountsPath = (row: TaskRow, path: string): boolean =>
  dataBindsOf(row.shared().spec).some((mount) => pathOf(mount, claimantOf(row)) === path);

/** The tasks of a removed service or slot that may have started on a tentative home. The start gate holds those that are not READY yet. */
function leavingWritersOf(view: View, record: BindRecord): readonly TaskRow[] {
  if (!isTentative(record)) return [];
  return nodesOfMachine(view, record.home?.nodeId ?? '')
    .flatMap(({ id }) => view.tasks.byNode(id))
    .filter((row) => row.state >= TaskState.READY && mayHaveUsedMounts(row))
    .filter(
      (row) =>
        row.shared().serviceAnnotations.name === record.service && mountsPath(row, record.path),
    );
}

/** Of a service whose replicas have their own data, only the slots that keep a directory are read. */
function tasksOf(view: View, service: Service, slots: readonly number[]): readonly TaskRow[] {
  const { spec } = service;
  const rows =
    concurrencyOf(spec) <= 1 || (sharesData(spec) && slots.length > 0)
      ? view.tasks.byService(service.id)
      : [...new Set(slots)].flatMap((slot) => view.tasks.bySlot(service.id, slot));
  return rows.filter(({ desiredState }) => desiredState < TaskState.REMOVE);
}

/** A node that is cut off may have started the task without reporting it. */
const mayHaveUsedMounts = (row: TaskRow): boolean =>
  row.state >= TaskState.ASSIGNED &&
  (!hasEnded(row) || row.state === TaskState.ORPHANED || hasStarted(row));

function isNeeded(
  view: View,
  record: BindRecord,
  service: Service | undefined,
  rows: readonly TaskRow[],
): boolean {
  const homeId = record.home?.nodeId ?? '';
  // Data is remembered for a service that is created again, for as long as its node exists.
  if (record.isUsed) {
    return service !== undefined || (!record.isPortable && view.nodes.get(homeId) !== undefined);
  }
  return rows.some(
    (row) =>
      (record.readonly ? isLive(row) : mayHaveUsedMounts(row)) &&
      isSameMachine(view, homeId, row.nodeId) &&
      mountsPath(row, record.path),
  );
}
