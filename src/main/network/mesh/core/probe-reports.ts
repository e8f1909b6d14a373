/** The leader's record of the ports on which tasks listen, as their nodes report them. Pure. */
import { isServing } from '../../../../shared/model/tasks/task-condition.ts';
import type { ProbedTasks, ProbeSummary } from '../../../../shared/wire/gen/routes.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';

type Report = { readonly groups: readonly ProbedTasks[]; readonly atMs: number };

const hasLastingClosed = ({ result }: ProbedTasks): boolean =>
  result?.closed.some(({ isLasting }) => isLasting) === true;

const ADDRESS_LENGTH_MAX = 64;

const isPlausible = ({ result }: ProbedTasks): boolean =>
  result?.closed.every(({ onlyOn }) => onlyOn.length <= ADDRESS_LENGTH_MAX) === true;

export class ProbeReports {
  /** By service ID and node ID. */
  readonly #reports = new Map<string, Map<string, Report>>();
  /** By node ID: the services in its report, and those of them that have a lasting closed port. */
  readonly #nodes = new Map<string, { readonly all: string[]; readonly closed: string[] }>();

  set(nodeId: string, groups: readonly ProbedTasks[], view: View, atMs: number): void {
    this.#forget(nodeId);
    const known = groups.filter(
      (group) => isPlausible(group) && view.services.get(group.serviceId) !== undefined,
    );
    const byService = Map.groupBy(known, ({ serviceId }) => serviceId);
    if (byService.size === 0) return;
    for (const [serviceId, own] of byService)
      this.#reports
        .getOrInsertComputed(serviceId, () => new Map())
        .set(nodeId, { groups: own, atMs });
    const closed = known.filter(hasLastingClosed).map(({ serviceId }) => serviceId);
    this.#nodes.set(nodeId, { all: [...byService.keys()], closed });
  }

  clear(): void {
    this.#reports.clear();
    this.#nodes.clear();
  }

  /** Without IDs, for the services that have a lasting closed port. */
  list(serviceIds: readonly string[], view: View): ProbeSummary[] {
    for (const nodeId of this.#nodes.keys())
      if (view.nodes.get(nodeId) === undefined) this.#forget(nodeId);
    const ids =
      serviceIds.length > 0 ? serviceIds : this.#nodes.values().flatMap(({ closed }) => closed);
    return [...new Set(ids)].flatMap((id) => this.#summaries(id, view));
  }

  #forget(nodeId: string): void {
    for (const serviceId of this.#nodes.get(nodeId)?.all ?? []) {
      const reports = this.#reports.get(serviceId);
      reports?.delete(nodeId);
      if (reports?.size === 0) this.#reports.delete(serviceId);
    }
    this.#nodes.delete(nodeId);
  }

  /** A report counts only while its node is ready, and only for that node's own serving tasks. */
  #summaries(serviceId: string, view: View): ProbeSummary[] {
    const byResult = new Map<string, ProbeSummary>();
    for (const [nodeId, { groups, atMs }] of this.#reports.get(serviceId) ?? []) {
      const node = view.nodes.get(nodeId);
      if (node?.status.state !== NodeStatusState.READY) continue;
      const counts = (id: string): boolean => {
        const row = view.tasks.get(id);
        return row?.nodeId === nodeId && row.serviceId === serviceId && isServing(row, node);
      };
      for (const { taskIds, result } of groups) {
        const tasks = taskIds.filter(counts).length;
        if (tasks === 0) continue;
        const key = JSON.stringify(result ?? null);
        const others = byResult.get(key) ?? { tasks: 0, atMs };
        byResult.set(key, {
          serviceId,
          result,
          tasks: others.tasks + tasks,
          atMs: Math.max(others.atMs, atMs),
        });
      }
    }
    return [...byResult.values()];
  }
}
