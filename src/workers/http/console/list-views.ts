/** The views of the cluster's status and of all nodes. */
import { clusterStatus, memberState } from '../../../shared/client/nodes/cluster-status.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import type { ServiceRow } from '../../../shared/client/lists.ts';
import { nodesInOrder } from '../../../shared/client/text/node-text.ts';
import { pageOf, wordFilter } from '../../../shared/console/paging.ts';
import type { ClusterView, NodesView } from '../../../shared/console/views.ts';
import { problemEntries } from '../../../shared/model/monitoring/problem-entries.ts';
import type { StatusResponse } from '../../../shared/wire/gen/operations.ts';
import type { ProblemList } from '../../../shared/wire/gen/problems.ts';
import type { GetUsageResponse } from '../../../shared/wire/gen/usage.ts';
import { problemRows } from './problem-rows.ts';
import { clipped, nodeRow } from './rows.ts';
import type { ViewContext, ViewSource } from './shared-view.ts';
import { SideData } from './side-data.ts';

/** Just under the interval at which an unchanged view is read again. */
export const USAGE_MS = 4000;
const NOTES_MAX = 10;

export type ListQuery = { readonly filter: string; readonly offset: number };

export class Problems extends SideData<ProblemList> {
  constructor(context: ViewContext) {
    super(context, 'problems', 1000);
  }

  follow({ problems }: Cluster): Promise<void> {
    return this.refresh((signal) => problems.WatchProblems({}, { signal }));
  }
}

/** Of the services that have a problem and are on other pages: those without a running task. */
export async function downElsewhere(
  { control }: Cluster,
  { last }: Problems,
  shown: readonly string[],
) {
  const ids = last?.problems.flatMap(({ kind, objectId }) => (kind === 'service' ? objectId : []));
  const services = [...new Set(ids).difference(new Set(shown))];
  if (services.length === 0) return [];
  const { statuses } = await control.ListServiceStatuses({ services });
  return statuses.flatMap(({ serviceId, runningTasks }) => (runningTasks === 0 ? serviceId : []));
}

/** A view keeps its rows while it cannot be read, as without a quorum. Their conditions then no longer count. */
export const currentRow = ({ isStale }: ViewContext, row: ServiceRow): ServiceRow =>
  isStale() ? { ...row, condition: undefined } : row;

export function notesOf(
  problems: Problems,
  usage: SideData<GetUsageResponse>,
  ...others: readonly string[]
): readonly string[] {
  const all = new Set([
    ...problems.notes,
    ...others,
    ...usage.notes,
    ...(problems.value?.warnings ?? []),
    ...(usage.value?.notes.map(({ text }) => text) ?? []),
  ]);
  const more = all.size > NOTES_MAX ? [`and ${all.size - NOTES_MAX} more`] : [];
  return [...all.values().take(NOTES_MAX), ...more].map((text) => clipped(text));
}

function quorumOf(response: StatusResponse): ClusterView['quorum'] {
  const { leader, works, answering, needed, problem, members } = clusterStatus(response);
  const managers = members.map((row) => ({
    id: row.nodeId,
    name: row.name,
    address: row.address,
    state: memberState(row),
    isLeader: row.leads,
    isReachable: row.answers,
    lag: row.lag ?? null,
    error: row.error,
  }));
  return {
    leader: leader?.name ?? null,
    works,
    answering,
    needed,
    problem: problem ?? null,
    managers,
  };
}

export function clusterView(context: ViewContext, isLimited: boolean): ViewSource<ClusterView> {
  const problems = new Problems(context);
  const { signal } = context;
  return {
    read: async (cluster) => {
      void problems.follow(cluster);
      const status = isLimited
        ? undefined
        : await cluster.operations.Status({ withPeers: true }, { signal });
      return () => ({
        manager: status?.manager.hostname ?? '',
        quorum: status === undefined ? null : quorumOf(status),
        problemCount: problems.value ? problemEntries(problems.value.problems).length : null,
      });
    },
  };
}

export function nodesView(
  context: ViewContext,
  { filter, offset }: ListQuery,
): ViewSource<NodesView> {
  const problems = new Problems(context);
  const matches = wordFilter(filter);
  // It also has the task counts, which show the progress of a drain.
  const usage = new SideData<GetUsageResponse>(context, 'usage', 0);
  return {
    scope: () => ({ kinds: ['task', 'node'] }),
    read: async (cluster) => {
      const [{ nodes }] = await Promise.all([
        cluster.control.ListNodes({}, { signal: context.signal }),
        problems.follow(cluster),
      ]);
      const downIds = new Set(await downElsewhere(cluster, problems, []));
      const matching = nodes.filter((node) => {
        const { name, address, role, status, availability } = nodeRow(node, undefined);
        return matches([name, address, role, status, availability]);
      });
      const { rows, paging } = pageOf(nodesInOrder(matching), offset);
      const request = { nodeIds: rows.map(({ id }) => id), withNodes: true };
      if (rows.length > 0)
        void usage.refresh((signal) => cluster.usage.GetUsage(request, { signal }));
      return () => {
        const hosts = new Map(usage.value?.nodes.map((each) => [each.nodeId, each]));
        // An entry is as severe as the problems of services that are under it.
        const entries = problemRows(problems.last?.problems ?? [], downIds);
        return {
          problems: entries.filter(({ kind }) => kind !== 'service' && kind !== 'volume'),
          nodes: rows.map((node) => nodeRow(node, hosts.get(node.id))),
          paging,
          notes: notesOf(problems, usage),
        };
      };
    },
  };
}
