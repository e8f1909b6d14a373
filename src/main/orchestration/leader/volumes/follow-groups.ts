/** Replaces the tasks that their group has left behind, as after a move of its volumes (HOST3) or when a writer joins (VOL17). */
import { groupNameOf, needsOneHost } from '../../../../shared/model/data/data-groups.ts';
import { claimantOfSlot } from '../../../../shared/model/data/data.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { UNFIT_MESSAGE } from '../../../../shared/model/tasks/unfit.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Controller, Leading } from '../../../cluster/store/controller.ts';
import type { View } from '../../../cluster/store/view.ts';
import { homesOf } from './data-pin.ts';
import { canFollow, hostPinOf, joinPinOf, placedTasksOf } from './host-pin.ts';
import { readersLeftBy } from './left-readers.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import { groupMembersOf } from '../../../workloads/volumes/host-groups.ts';
import { onlyAddsAddresses } from '../allocation/address-changes.ts';

const VERDICT = {
  state: TaskState.REJECTED,
  message: UNFIT_MESSAGE,
  err: CAUSE_WORDS.leftBehind,
};

function leftBehind(view: View, serviceId: string): readonly string[] {
  const service = view.services.get(serviceId);
  if (service === undefined || !canFollow(view, service)) return [];
  if (homesOf(view, claimantOfSlot(service, 1)) !== undefined) return [];
  const { homes = [], problem } = joinPinOf(view, service.spec.task) ??
    hostPinOf(view, service) ?? { problem: '' };
  if (problem !== '' || !homes.flatMap((id) => view.nodes.get(id) ?? []).some(isAvailable))
    return [];
  return placedTasksOf(view, service).flatMap(({ id, nodeId }) =>
    homes.includes(nodeId) ? [] : id,
  );
}

const groupsOf = (view: View, serviceIds: Iterable<string>): readonly string[] =>
  [...serviceIds]
    .flatMap((id) => view.services.get(id) ?? [])
    .flatMap((service) => groupMembersOf(view, service).map(({ id }) => id));

export function followGroups({ store, env }: Leading): Controller {
  const members = new Set<string>();
  /** The services of all groups, any of which may be a new writer. */
  const grouped = new Set<string>();
  return {
    name: 'groups',
    get ignoresTasks() {
      return grouped.size === 0;
    },
    onChanges(changes, enqueue) {
      const concerned = new Set<string>();
      let concernsAll = false;
      for (const change of changes) {
        if (change.kind === 'service') {
          const { id, spec } = change.object;
          if (change.action !== 'remove' && needsOneHost(spec)) members.add(id);
          else members.delete(id);
          if (change.action !== 'remove' && groupNameOf(spec) !== undefined) grouped.add(id);
          else grouped.delete(id);
        } else if (change.kind === 'task' && grouped.has(change.object.serviceId)) {
          const { serviceId, state } = change.object;
          if (state >= TaskState.ASSIGNED && state < TaskState.RUNNING) enqueue(serviceId);
        }
        if (members.size === 0 || onlyAddsAddresses(change)) continue;
        if (change.kind === 'task') {
          if (members.has(change.object.serviceId)) concerned.add(change.object.serviceId);
        } else if (change.kind === 'service' && change.action === 'create')
          concerned.add(change.object.id);
        else concernsAll ||= ['service', 'node', 'resource'].includes(change.kind);
      }
      const ids = concernsAll ? members : store.view((view) => groupsOf(view, concerned));
      for (const id of ids) if (members.has(id)) enqueue(id);
    },
    *reconcile(serviceId) {
      const ids = store.head((view) => [
        ...leftBehind(view, serviceId),
        ...readersLeftBy(view, serviceId),
      ]);
      if (ids.length === 0) return undefined;
      yield (tx) => {
        const timestamp = timestampOf(env.nowMs());
        // The commit, or the next state of a new writer, enqueues the service again.
        for (const id of ids.slice(0, 100)) {
          const status = tx.tasks.get(id)?.status();
          if (status !== undefined)
            tx.tasks.patch(id, { status: { ...status, ...VERDICT, timestamp } });
        }
      };
      return undefined;
    },
  };
}
