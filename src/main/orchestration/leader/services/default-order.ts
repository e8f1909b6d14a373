/**
 * Adjusts a service's rules for one slot, using facts that the spec does not show. These are
 * whether two tasks can run side by side, which decides the update order (SVC70, BIND19), and which
 * volumes the image declares (ANON8).
 */
import { usesHostNetwork } from '../../../workloads/volumes/node-data/kept-addresses.ts';
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { claimantOfSlot, specDataUses } from '../../../../shared/model/data/data.ts';
import { isSameContainer } from '../../../../shared/model/data/node-data.ts';
import {
  startsFirstByDefault,
  stopCauseOf,
} from '../../../../shared/model/services/routed-updates.ts';
import {
  exclusiveDataOf,
  type OrderFacts,
} from '../../../../shared/model/services/update-order.ts';
import { isWanted } from '../../../../shared/model/states.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { policyOf, reportedDataOf } from '../../../workloads/volumes/locate.ts';
import { isHeldByRestore } from '../../../workloads/volumes/restore-hold.ts';
import { hasRoom } from '../constraints/core/violators.ts';
import { configOf, type Rules } from './core/rules.ts';
import { blockageOf } from './core/stall.ts';
import { newestFirst } from './core/tasks.ts';
import { mayKeepVolumes } from '../volumes/anonymous.ts';
import { privateLogsOf } from '../../../workloads/volumes/node-data/databases.ts';
import { isWatched } from '../../../workloads/volumes/node-data/kept-volumes.ts';
import { writtenTargetsOf } from '../../../workloads/volumes/node-data/stored.ts';

function orderFactsOf(view: View, service: Service, rows: readonly TaskRow[]): OrderFacts {
  const { task } = service.spec;
  const claimant = claimantOfSlot(service, 1);
  const wanted = rows.filter(isWanted);
  const written = writtenTargetsOf(view, service);
  // A new image's volumes are unknown until its task is prepared, so those of the old tasks count
  // too.
  const imageVolumes = [task, ...wanted.map((row) => row.shared().spec)].flatMap(
    (spec) => reportedDataOf(view, { ...claimant, spec }).imageVolumes,
  );
  const reported = {
    ...reportedDataOf(view, claimant),
    imageVolumes: [...imageVolumes, ...written],
  };
  // The new task reuses all anonymous volumes only if its container is unchanged and the old task's
  // volumes are not being watched for writes. Otherwise it reuses only those that have data.
  const takesAll = wanted.every(
    (row) => !isWatched(view, row) && isSameContainer(row.shared().spec, task),
  );
  return {
    reported,
    keptTargets: takesAll
      ? specDataUses(service.spec, reported).map(({ target }) => target)
      : written,
    policyOf: (use) => policyOf(view, use),
    isOnHostNetwork: usesHostNetwork(view, task),
  };
}

/**
 * Whether the old task must stop first: both would use the same ports on the host network, or the
 * same single-writer data.
 */
export function mustStopFirst(view: View, service: Service, rows: readonly TaskRow[]): boolean {
  const facts = orderFactsOf(view, service, rows);
  return facts.isOnHostNetwork === true || exclusiveDataOf(service.spec, facts) !== undefined;
}

/**
 * Whether the slot's new task fits no node, but would fit the old task's node once that task has
 * stopped.
 */
function fitsOnlyInstead(view: View, rows: readonly TaskRow[]): boolean {
  const blockage = blockageOf(rows, ({ nodeId }) => view.nodes.get(nodeId));
  if (blockage?.lacks !== 'room beside the old task') return false;
  const [next, ...older] = newestFirst(rows).filter(isWanted);
  return older.some(({ id, nodeId }) => {
    const others = view.tasks.byNode(nodeId).filter((row) => row.id !== id);
    return next !== undefined && hasRoom(view.nodes.get(nodeId), others, next);
  });
}

/** Whether a slot whose spec says start-first must be updated stop-first anyway. */
function stopsFirst(
  view: View,
  service: Service,
  { writesData }: Rules,
  rows: readonly TaskRow[],
): boolean {
  const [{ spec }, config] = [service, configOf(service)];
  // Two tasks would each keep their own write-ahead log of the same database, and so lose rows.
  if (writesData && rows.some((row) => privateLogsOf(row).length > 0)) return true;
  if (!startsFirstByDefault(spec, config)) return stopCauseOf(spec, config, {}) !== undefined;
  return (
    stopCauseOf(spec, config, orderFactsOf(view, service, rows)) !== undefined ||
    (hasComposeDefaults(spec.annotations) && fitsOnlyInstead(view, rows))
  );
}

export function rulesOfSlot(
  view: View,
  service: Service,
  ofSpec: Rules,
  rows: readonly TaskRow[],
): Rules {
  const isGated = mayKeepVolumes(view, service) || isHeldByRestore(view, service);
  const rules = isGated ? { ...ofSpec, writesData: true } : ofSpec;
  return rules.startsFirst && stopsFirst(view, service, rules, rows)
    ? { ...rules, startsFirst: false }
    : rules;
}
