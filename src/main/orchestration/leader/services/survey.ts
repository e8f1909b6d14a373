/**
 * Scans all slots of a service, and adds, removes or reconciles them. This *survey* runs when the
 * service is created or changed, and after a leader change.
 */
import { REPLICAS_MAX } from '../../../../shared/model/limits.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { holderSlotsOf } from '../../../workloads/volumes/bindings.ts';
import { bindHolderSlotsOf } from '../../../workloads/volumes/node-data/binds.ts';
import type { Enqueue } from '../../../cluster/store/controller.ts';
import type { SlotKey } from './core/ledger.ts';
import { Standings } from './core/surplus.ts';
import { Survey } from './core/survey.ts';
import { eachTask, type Part } from '../rows.ts';
import { isUpdating, type Slots } from './slots.ts';
import { keptSlotsOf } from '../../../workloads/volumes/node-data/kept-volumes.ts';

/** Ends early if the service changes, because that triggers another scan. */
export function* surveyService(slots: Slots, service: Service, enqueue: Enqueue): Part {
  const { leading, records } = slots;
  records.beginSurvey(service.id);
  const { store } = leading;
  const survey = new Survey(slots.rulesOf(service), isUpdating(service));
  yield* eachTask(leading, service, (row, view) => survey.meet(row, view.nodes.get(row.nodeId)));
  const wanted = replicasOf(service);
  const surplus = new Set<SlotKey>();
  if (wanted !== undefined && survey.held.size > wanted) {
    const standings = new Standings(service);
    yield* eachTask(leading, service, (row) => standings.meet(row));
    const going = store.head((view) =>
      standings.surplus(
        wanted,
        (id) => view.nodes.get(id),
        new Set([...holderSlotsOf(view, service), ...bindHolderSlotsOf(view, service)]),
      ),
    );
    for (const slot of going) surplus.add(slot);
    yield* slots.reconcileAll(service, surplus, enqueue, { gate: 'gone' });
  }
  const nodes = slots.rulesOf(service).isGlobal ? store.head((view) => view.nodes.all()) : [];
  const unsure = survey.unsure(Array.from(nodes, ({ id }) => id));
  if (service.spec.mode?.case === 'replicatedJob') {
    const record = records.open(service);
    record.held = survey.held;
    record.ledger.busy.clear();
    // A job's slots count as in progress until they are reconciled, except those with only an
    // earlier run's tasks.
    for (const slot of unsure) if (survey.held.has(Number(slot))) record.ledger.busy.add(slot);
  }
  const left = Iterator.from(unsure).filter((slot) => !surplus.has(slot));
  yield* slots.reconcileAll(service, left, enqueue);
  if (slots.current(service) === undefined) return;
  // Validation rejects a larger replica count. A service that is already stored with one gets no
  // new slots.
  if (wanted !== undefined && wanted <= REPLICAS_MAX) {
    // When a stopped service starts again, first refill the slots that have its data, whatever
    // their numbers.
    const withData = store
      .head((view) => keptSlotsOf(view, service))
      .filter((slot) => !survey.held.has(slot))
      .slice(0, Math.max(0, wanted - survey.held.size));
    for (const slot of withData) survey.held.add(slot);
    if (withData.length > 0) yield* slots.fill(service, withData);
    yield* slots.fillPlaced(service, survey.held.free(wanted - survey.held.size), enqueue);
  }
  records.endSurvey(service);
}

/** The replica count; undefined for global services and jobs. */
const replicasOf = ({ spec: { mode } }: Service): number | undefined =>
  mode?.case === 'replicated' ? Number(mode.value.replicas) : undefined;
