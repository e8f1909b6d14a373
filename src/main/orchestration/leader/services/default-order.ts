/** The rules that a service's spec does not show: exceptions to the update order (SVC70, SVC91, BIND19), and its image's volumes (ANON8). */
import { forbidsOverlap, mayOverlap } from '../../../../shared/model/data/data-sharing.ts';
import { claimantOfSlot, type DataUse, specDataUses } from '../../../../shared/model/data/data.ts';
import { isSameContainer } from '../../../../shared/model/data/node-data.ts';
import {
  isRoutedDefault,
  overlapsIfServer,
} from '../../../../shared/model/services/routed-updates.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { knownDataUses, policyOf } from '../../../workloads/volumes/locate.ts';
import { isHeldByRestore } from '../../../workloads/volumes/restore-hold.ts';
import { hasRoom } from '../constraints/core/violators.ts';
import { configOf, type Rules } from './core/rules.ts';
import { blockageOf } from './core/stall.ts';
import { isWanted, newestFirst } from './core/tasks.ts';
import { mayKeepVolumes } from '../volumes/anonymous.ts';
import { privateLogsOf } from '../../../workloads/volumes/node-data/databases.ts';
import { isWatched } from '../../../workloads/volumes/node-data/kept-volumes.ts';
import { writtenTargetsOf } from '../../../workloads/volumes/node-data/stored.ts';

/** Whether the new task needs the old one's ports on the host's network, or takes over data that only one may write to. */
export function mustStopFirst(view: View, service: Service, rows: readonly TaskRow[]): boolean {
  const { task } = service.spec;
  const isOnHost = task.networks.some(
    ({ target }) => view.networks.get(target)?.spec.annotations.name === 'host',
  );
  // Another container gets new anonymous volumes. So does a watched one, in place of those without data.
  const isTakenOver = ({ kind }: DataUse): boolean =>
    kind !== 'anonymous' ||
    rows
      .filter(isWanted)
      .every((row) => !isWatched(view, row) && isSameContainer(row.shared().spec, task));
  const hasOneWriter = knownDataUses(view, claimantOfSlot(service, 1)).some(
    (use) => isTakenOver(use) && !mayOverlap(service.spec, use, undefined, policyOf(view, use)),
  );
  const hasData = writtenTargetsOf(view, service).length > 0;
  return isOnHost || hasOneWriter || hasData;
}

/** Whether the slot is updated start-first if its old task is an HTTP server. */
export const mayOverlapAsServer = (
  view: View,
  service: Service,
  rows: readonly TaskRow[],
): boolean =>
  overlapsIfServer(service.spec, configOf(service)) && !mustStopFirst(view, service, rows);

/** Whether the slot's new task would fit on the node of an old one that has stopped. */
function fitsInstead(view: View, rows: readonly TaskRow[]): boolean {
  const [next, ...older] = newestFirst(rows).filter(isWanted);
  return older.some(({ id, nodeId }) => {
    const others = view.tasks.byNode(nodeId).filter((row) => row.id !== id);
    return next !== undefined && hasRoom(view.nodes.get(nodeId), others, next);
  });
}

/** Whether two tasks would each keep their own log of one database, and so lose rows. */
const wouldSplitLog = ({ spec }: Service, rows: readonly TaskRow[]): boolean =>
  specDataUses(spec).some((use) => forbidsOverlap(spec, use)) ||
  rows.some((row) => privateLogsOf(row).length > 0);

export function rulesOfSlot(
  view: View,
  service: Service,
  ofSpec: Rules,
  { rows, isHttp }: { readonly rows: readonly TaskRow[]; readonly isHttp: boolean },
): Rules {
  const isGated = mayKeepVolumes(view, service) || isHeldByRestore(view, service);
  const rules = isGated ? { ...ofSpec, writesData: true } : ofSpec;
  if (rules.startsFirst && rules.writesData && wouldSplitLog(service, rows))
    return { ...rules, startsFirst: false };
  if (isHttp && mayOverlapAsServer(view, service, rows)) {
    const blockage = blockageOf(rows, ({ nodeId }) => view.nodes.get(nodeId));
    const needsItsRoom = blockage?.lacks === 'room beside the old task' && fitsInstead(view, rows);
    return { ...rules, startsFirst: !needsItsRoom };
  }
  const isException =
    rules.startsFirst &&
    isRoutedDefault(service.spec, configOf(service)) &&
    mustStopFirst(view, service, rows);
  return isException ? { ...rules, startsFirst: false } : rules;
}
