/** The `Usage` service of every manager. It queries nodes on demand, and caches responses only briefly. */
import {
  HOST_SERIES,
  USAGE,
  usageWindow,
  type UsageWindow,
} from '../../../../shared/model/monitoring/usage.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import type { CallOptions, ServiceClient } from '../../../../shared/rpc/service.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import {
  GetUsageHistoryRequest,
  type GetUsageHistoryResponse,
  GetUsageRequest,
  type GetUsageResponse,
  type UsageNote,
} from '../../../../shared/wire/gen/usage.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import type { Component } from '../../../base/kit/components.ts';
import { noLink } from '../../../cluster/link/no-link.ts';
import type { Answers, NodeLinks } from '../../../cluster/link/node-links.ts';
import type { Caller } from '../../../cluster/rpc/authorise.ts';
import { implement, type Implementation } from '../../../cluster/rpc/service.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import {
  checkedHost,
  checkedReport,
  checkedSeries,
  type HostReport,
  type NodeReport,
} from './core/answers.ts';
import { type HistoryPlan, planHistory } from './core/history-plan.ts';
import { selectNodes, selectServices } from './core/selection.ts';
import { measuredTask, SeriesTotals, serviceTotal } from './core/totals.ts';
import { SharedAnswers } from './shared-answers.ts';
import { CALL_POOLS } from '../../../../shared/model/call-pools.ts';

/** Different history requests that are being answered at one time. */
export const HISTORY_REQUESTS_MAX = CALL_POOLS.usageHistory;
/** Larger history answers are not kept for other callers. */
const SHARED_POINTS_MAX = 10_000;
const SHARED_HISTORIES_MAX = 64;
const NOTE_LENGTH_MAX = 500;

export type ClusterUsageOptions = {
  readonly store: Pick<Store, 'view'>;
  readonly links: NodeLinks;
  readonly nowMs: () => number;
  /** Whether a node with a manager's certificate has been demoted or removed. */
  readonly hasLostAccess: (nodeId: string) => boolean;
};

type Ask<T> = (
  client: ServiceClient<'NodeUsage'>,
  options: CallOptions,
  nodeId: string,
) => Promise<T>;

export class ClusterUsage implements Component {
  readonly name = 'usage';
  readonly services: readonly Implementation[];
  readonly #options: ClusterUsageOptions;
  readonly #reports = new SharedAnswers<Answers<NodeReport>>(USAGE.sharedMs);
  readonly #histories = new SharedAnswers<GetUsageHistoryResponse>(USAGE.sharedMs);
  #historyRequests = 0;

  constructor(options: ClusterUsageOptions) {
    this.#options = options;
    const requireAccess = ({ nodeId, local }: Caller): void => {
      if (local || !options.hasLostAccess(nodeId)) return;
      throw refusal(Code.PERMISSION_DENIED, `node ${nodeId} is no longer a manager`);
    };
    const service = implement('Usage', {
      GetUsage: (request, caller) => {
        requireAccess(caller);
        return this.current(request);
      },
      GetUsageHistory: (request, caller) => {
        requireAccess(caller);
        return this.history(request);
      },
    });
    this.services = [service];
  }

  /** The latest samples. Resolves within `USAGE.silenceMs`. */
  async current(init: Init<GetUsageRequest>): Promise<GetUsageResponse> {
    const request = GetUsageRequest.create(init);
    if (request.withNodes && request.stack !== '') throw nodesOfStack();
    const [selected, nodes] = this.#options.store.view((view) => [
      selectServices(view, request),
      request.withNodes ? selectNodes(view, request.nodeIds) : [],
    ]);
    const places = [...nodes, ...selected.flatMap(({ tasks }) => tasks)];
    const { answers, silent } = await this.#shared(
      this.#reports,
      places.map(({ nodeId }) => nodeId),
      async (client, call, nodeId) => {
        const answer = await client.GetNodeUsage({}, call);
        return this.#options.store.view((view) =>
          checkedReport(answer, (taskId) => view.tasks.get(taskId)?.nodeId === nodeId),
        );
      },
    );
    const services = selected.map((service) => ({
      ...service,
      tasks: service.tasks.map((task) => measuredTask(task, answers.get(task.nodeId))),
    }));
    return {
      services: services.map(serviceTotal),
      tasks: request.withTasks ? services.flatMap(({ tasks }) => tasks) : [],
      nodes: nodes.map((node) => {
        const report = answers.get(node.nodeId);
        return { ...node, used: report?.host, disks: report?.disks ?? [] };
      }),
      notes: notesOf(silent),
    };
  }

  /** Asks all linked nodes that report usage about their hosts. Starts no thread on a node. */
  hosts(wallMs: () => number): Promise<Answers<HostReport>> {
    return this.#ask(this.#linked(), async (client, call) => {
      const askedMs = wallMs();
      return checkedHost(await client.GetNodeDisks({}, call), askedMs, wallMs());
    });
  }

  async history(init: Init<GetUsageHistoryRequest>): Promise<GetUsageHistoryResponse> {
    const request = GetUsageHistoryRequest.create(init);
    const { of, stack, spanMs } = request;
    if (of !== 'services' && of !== 'tasks' && of !== 'nodes' && of !== 'requests') {
      throw refusal(Code.INVALID_ARGUMENT, '"of" must be services, tasks, nodes or requests');
    }
    if (of === 'nodes' && stack !== '') throw nodesOfStack();
    if (spanMs < 0 || spanMs > USAGE.dayMs) {
      throw refusal(Code.INVALID_ARGUMENT, 'history is kept for 24 hours; ask for at most that');
    }
    const plan = this.#options.store.view((view) => planHistory(view, of, request, this.#linked()));
    // Requests take two series of a node for each service.
    const count = plan.series.length * (plan.isOfRequests ? 2 : 1);
    if (count > USAGE.seriesMax) {
      const cause = `${count} ${of} are selected, and the limit is ${USAGE.seriesMax}; select fewer`;
      throw refusal(Code.INVALID_ARGUMENT, cause);
    }
    const pointsMax = Math.min(
      request.pointsMax || Infinity,
      Math.floor(USAGE.pointsMax / Math.max(1, count)),
    );
    const window = usageWindow(this.#options.nowMs(), spanMs || USAGE.hourMs, pointsMax);
    const read = (): Promise<GetUsageHistoryResponse> => this.#readHistory(plan, window);
    if (count * window.steps > SHARED_POINTS_MAX) return await read();
    const key = JSON.stringify([of, window, plan.series, [...plan.idsByNode.keys()]]);
    if (!this.#histories.has(key) && this.#histories.size >= SHARED_HISTORIES_MAX) {
      return await read();
    }
    const [shared] = await this.#histories.get([key], read);
    return shared ?? (await read());
  }

  async #readHistory(plan: HistoryPlan, window: UsageWindow): Promise<GetUsageHistoryResponse> {
    if (this.#historyRequests >= HISTORY_REQUESTS_MAX) {
      const cause = `this manager is answering ${HISTORY_REQUESTS_MAX} history requests; try again`;
      throw refusal(Code.RESOURCE_EXHAUSTED, cause);
    }
    const totals = new SeriesTotals(window);
    this.#historyRequests += 1;
    const { silent } = await this.#ask([...plan.idsByNode.keys()], async (client, call, nodeId) => {
      const ids = plan.idsByNode.get(nodeId) ?? new Set();
      const answer = await client.GetNodeHistory({ ...window, ids: [...ids] }, call);
      for (const [id, pairs] of checkedSeries(answer, ids, window.steps)) {
        totals.add(id === HOST_SERIES ? nodeId : id, pairs);
      }
    }).finally(() => (this.#historyRequests -= 1));
    const empty = { ...window, series: [], requests: [], notes: notesOf(silent) };
    if (plan.isOfRequests) {
      const requests = plan.series.map((each) => ({
        ...each,
        points: totals.requestPoints(each.id),
      }));
      return { ...empty, requests };
    }
    const series = plan.series.map(({ id, name }) => ({ id, name, points: totals.points(id) }));
    return { ...empty, series };
  }

  #linked(): string[] {
    const { links, store } = this.#options;
    return store.view((view) =>
      links
        .list('NodeUsage')
        .map(({ nodeId }) => nodeId)
        .filter((id) => view.nodes.get(id)?.status.state !== NodeStatusState.DOWN),
    );
  }

  async #shared<T>(
    shared: SharedAnswers<Answers<T>>,
    nodeIds: readonly string[],
    ask: Ask<T>,
  ): Promise<Answers<T>> {
    const wanted = new Set(nodeIds);
    const rounds = await shared.get([...wanted], (missing) => this.#ask(missing, ask));
    const pick = <V>(maps: readonly ReadonlyMap<string, V>[]): Map<string, V> =>
      new Map(maps.flatMap((map) => [...map].filter(([nodeId]) => wanted.has(nodeId))));
    return {
      answers: pick(rounds.map(({ answers }) => answers)),
      silent: pick(rounds.map(({ silent }) => silent)),
    };
  }

  /** A node that is down may still have a dead link, which nobody should wait for. */
  async #ask<T>(nodeIds: readonly string[], ask: Ask<T>): Promise<Answers<T>> {
    const { links, store } = this.#options;
    const down = new Map(
      store
        .view((view) => nodeIds.flatMap((id) => view.nodes.get(id) ?? []))
        .filter(({ status }) => status.state === NodeStatusState.DOWN)
        .map((node) => [node.id, noLink(node.id, node)]),
    );
    const up = nodeIds.filter((id) => !down.has(id));
    const timeoutMs = USAGE.silenceMs;
    const { answers, silent } = await links.askAll(up, 'NodeUsage', ask, { timeoutMs });
    return { answers, silent: new Map([...down, ...silent]) };
  }
}

/** A failure's text comes from the node. */
const notesOf = (silent: ReadonlyMap<string, RpcError>): UsageNote[] =>
  [...silent]
    .map(([nodeId, { message }]) => ({
      nodeId,
      text: message.slice(0, NOTE_LENGTH_MAX).replaceAll(/\p{Cc}/gu, ' '),
    }))
    .toSorted((a, b) => (a.text < b.text ? -1 : 1));

const refusal = (code: Code, cause: string): RpcError =>
  new RpcError(code, `cannot read usage: ${cause}`);

const nodesOfStack = (): RpcError =>
  refusal(Code.INVALID_ARGUMENT, 'nodes belong to no stack; ask for one or the other');
