/** Begins a move by creating its new task. The services controller does the rest (`services/core/move.ts`). */
import type { Env } from '../../../../shared/kit/env.ts';
import { MOVED_FROM_LABEL } from '../../../../shared/model/placement/rebalance.ts';
import { isWanted } from '../../../../shared/model/states.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { taskTemplate } from '../services/core/task-template.ts';
import { Hosts, moveOf, readService } from './read.ts';

export type CheckedMove = { readonly service: Service; readonly slot: number } & MoveRequest;

type MoveRequest = { readonly taskId: string; readonly nodeId: string };

/** Validates a move against the current state; returns the reason if it is invalid. */
export function checkMove(view: View, request: MoveRequest): CheckedMove | string {
  const row = view.tasks.get(request.taskId);
  const service = view.services.get(row?.serviceId ?? '');
  if (row === undefined || service === undefined || !isWanted(row)) return 'it no longer runs';
  const [from, to] = [row.nodeId, request.nodeId].map((id) => view.nodes.get(id));
  if (from?.status.state !== NodeStatusState.READY) return 'its node is not ready';
  if (to === undefined) return 'the new node is not in the cluster';
  const hosts = new Hosts();
  const { spread, hindrance } = readService(view, service, hosts);
  if (hindrance !== undefined) return `its service stays where it is, because ${hindrance.reason}`;
  if (!hosts.of(to).facts.available) return 'the new node takes no tasks';
  if (isReceiving(view, to)) return 'another task is moving to that node';
  const best = spread?.bestTarget(hosts.load(view, from), [hosts.load(view, to)]);
  if (best === undefined) return 'the new node cannot run it, or is no better than its own';
  return { service, slot: row.slot, ...request };
}

const isReceiving = (view: View, { id }: Node): boolean =>
  view.tasks.byNode(id).some((row: TaskRow) => moveOf(view, row)?.next.id === row.id);

/** Returns the ID of the new task. */
export function beginMove(tx: Transaction, env: Env, move: CheckedMove): string {
  const { service, slot, taskId, nodeId } = move;
  const [cluster] = tx.clusters.all();
  const template = taskTemplate(service, cluster, TaskState.READY, timestampOf(env.nowMs()));
  const id = env.newId();
  tx.tasks.createMany({ ...template, annotations: { labels: { [MOVED_FROM_LABEL]: taskId } } }, [
    { id, slot, nodeId, name: `${service.spec.annotations.name}.${slot}.${id}` },
  ]);
  return id;
}
