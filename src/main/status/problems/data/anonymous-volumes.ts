/** Tasks that have restarted without their anonymous volumes: on another node (ANON5, ANON10), or after a prune (GONE3). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { isSameContainer, protectionText } from '../../../../shared/model/data/node-data.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { AnonymousRecord } from '../../../../shared/wire/gen/mounts.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { newestFirst } from '../../../orchestration/leader/services/core/tasks.ts';
import { hasStarted } from '../../../orchestration/leader/volumes/evidence.ts';
import type { View } from '../../../cluster/store/view.ts';
import { isSameMachine } from '../../../workloads/volumes/machines.ts';
import { anonymousDataOf } from '../../../workloads/volumes/node-data/stored.ts';
import type { ProblemsContext } from '../context.ts';
import type { Found, ProblemSource } from '../source.ts';
import { hasLostVolumes } from '../../../workloads/volumes/node-data/reports.ts';
import {
  anonymousRecords,
  anonymousRecordsOf,
} from '../../../workloads/volumes/node-data/anonymous-records.ts';
import { wasWatched, volumeRecordOf } from '../../../workloads/volumes/node-data/kept-volumes.ts';
import { keepsWrites } from '../../../../shared/model/data/sent-masks.ts';
import { isAlive, isDrained } from '../../../../shared/model/states.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import { RECENT_MS } from '../windows.ts';

/** Nothing can be repaired in the running service, so the problem ends by itself. */
function lostBy(view: View, service: Service, nowMs: number): Found[] {
  const [path] = anonymousDataOf(view, service);
  if (path === undefined) return [];
  const row = view.tasks
    .byService(service.id)
    .find((each) => nowMs - each.createdAtMs < RECENT_MS && hasLostVolumes(each));
  if (row === undefined) return [];
  const { name } = service.spec.annotations;
  const hostname = view.nodes.get(row.nodeId)?.description?.hostname ?? row.nodeId;
  const reason =
    `its task started on node ${hostname} without the data in ${path}, because the container with that anonymous ` +
    `volume was deleted. "docker volume ls -f dangling=true" there may still list it. ${protectionText(name, path)}`;
  const command = skeinCommand('service', 'ps', name);
  const object = { kind: 'service', objectId: service.id, name, stack: stackOf(service) } as const;
  return [{ code: 'data-lost', ...object, sinceMs: row.createdAtMs, reason, command }];
}

function leftBy(view: View, service: Service, nowMs: number): Found[] {
  const { mode, annotations } = service.spec;
  if (mode?.case !== 'replicated' || mode.value.replicas !== 1n) return [];
  const [path] = anonymousDataOf(view, service);
  if (path === undefined) return [];
  const rows = newestFirst(view.tasks.byService(service.id)).filter(hasStarted);
  const at = rows.findIndex(({ nodeId }) => !isSameMachine(view, rows[0]?.nodeId ?? '', nodeId));
  const [first, left] = [rows[at - 1], rows[at]];
  if (first === undefined || left?.slot !== first.slot || nowMs - first.createdAtMs >= RECENT_MS)
    return [];
  // Such data has a record, and any other volume was empty.
  if (wasWatched(view, left) && keepsWrites(service.spec, path)) return [];
  // Its volume may have been restored or failed over.
  const formerHomes = anonymousRecordsOf(view, left)
    .filter(({ value }) => value.target === path)
    .flatMap(({ value }) => volumeRecordOf(view, value)?.formerHomes ?? []);
  if (formerHomes.some(({ nodeId }) => nodeId === left.nodeId)) return [];
  // An update or a drain has warned of the loss.
  if (
    !isSameContainer(first.shared().spec, left.shared().spec) ||
    isDrained(view.nodes.get(left.nodeId))
  )
    return [];
  const [here, there] = [first, left].map(
    ({ nodeId }) => view.nodes.get(nodeId)?.description?.hostname ?? nodeId,
  );
  const { name } = annotations;
  const reason =
    `its task started on node ${here} without the data in ${path}, which is in an anonymous volume of task ` +
    `${left.id} on node ${there} until that task leaves the history. ${protectionText(name, path)}`;
  const command = skeinCommand('service', 'ps', name);
  const object = { kind: 'service', objectId: service.id, name, stack: stackOf(service) } as const;
  return [{ code: 'data-left-behind', ...object, sinceMs: first.createdAtMs, reason, command }];
}

/** Lasts until a user returns to the volume or removes it. If its node was removed, it ends by itself. */
function detached(view: View, kept: AnonymousRecord, nowMs: number): Found[] {
  const { volume, target, leftAt } = kept;
  const service = view.services.get(kept.serviceId);
  const home = volumeRecordOf(view, kept)?.home;
  if (leftAt === undefined || service === undefined || home === undefined) return [];
  const node = view.nodes.get(home.nodeId);
  const sinceMs = millisOf(leftAt);
  if (node === undefined && nowMs - sinceMs >= RECENT_MS) return [];
  const { name } = service.spec.annotations;
  const reason =
    `its task started without the data in ${target}, which is in an anonymous volume on node ${home.hostname}. ` +
    `${isAlive(node) ? 'Adopt' : 'When that node is back, adopt'} the volume to return to that data, or delete it with ` +
    `"${skeinCommand('volume', 'rm', volume)}"`;
  const command = skeinCommand('volume', 'adopt', volume, home.hostname);
  const object = { kind: 'service', objectId: service.id, name, stack: stackOf(service) } as const;
  return [{ code: 'data-left-behind', ...object, sinceMs, reason, command }];
}

/** One problem for each service, about the volume that it has left last. */
function allDetached(view: View, nowMs: number): Found[] {
  const found = anonymousRecords
    .all(view)
    .toSorted((a, b) => millisOf(a.value.leftAt) - millisOf(b.value.leftAt))
    .flatMap(({ value }) => detached(view, value, nowMs));
  return [...new Map(found.map((each) => [each.objectId, each])).values()];
}

export const leftAnonymousVolumes = ({
  store,
  nowMs,
}: Pick<ProblemsContext, 'store' | 'nowMs'>): ProblemSource => ({
  subject: 'anonymous volumes',
  hasStacks: true,
  notInConditions: true,
  pollMs: 5000,
  read: () => ({
    found: store.view((view) => [
      ...allDetached(view, nowMs()),
      ...[...view.services.all()].flatMap((service) => [
        ...leftBy(view, service, nowMs()),
        ...lostBy(view, service, nowMs()),
      ]),
    ]),
  }),
});
