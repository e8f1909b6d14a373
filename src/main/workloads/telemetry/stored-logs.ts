/** The `StoredLogs` service of every manager. It also sends the cluster's retention time to the nodes. */
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { entryNodeTest } from '../../../shared/model/routes/https-settings.ts';
import {
  LOG_SEARCH,
  LOG_STORE,
  logKeepMs,
  searchProblem,
} from '../../../shared/model/monitoring/log-store.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import {
  type LogNote,
  RequestFilter,
  type SearchLogsRequest,
  type SearchLogsResponse,
  type StoredLogSelector,
} from '../../../shared/wire/gen/log_store.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import type { Component } from '../../base/kit/components.ts';
import { nodeName } from '../../cluster/link/no-link.ts';
import type { NodeLinks } from '../../cluster/link/node-links.ts';
import type { Log } from '../../log.ts';
import type { Caller } from '../../cluster/rpc/authorise.ts';
import { implement, type Implementation, type Sink } from '../../cluster/rpc/service.ts';
import { IGNORE_TASKS } from '../../cluster/store/interest.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import { ClusterSearch } from './cluster-search.ts';
import { CALL_POOLS } from '../../../shared/model/call-pools.ts';

export const SEARCHES_MAX = CALL_POOLS.logSearches;
const RETENTION_TIMEOUT_MS = 30_000;

export type StoredLogsOptions = {
  readonly store: Pick<Store, 'view' | 'watch'>;
  readonly links: NodeLinks;
  readonly clusterId: string;
  readonly nowMs: () => number;
  /** Whether a node with a manager's certificate has been demoted or removed. */
  readonly hasLostAccess: (nodeId: string) => boolean;
  readonly log: Log;
};

export class StoredLogs implements Component {
  readonly name = 'stored logs';
  readonly services: readonly Implementation[];
  readonly #options: StoredLogsOptions;
  readonly #watches = new DisposableStack();
  #searches = 0;
  /** Undefined while the cluster has never set one: idle links then stay without HTTP/2. */
  #keepMs: number | undefined;

  constructor(options: StoredLogsOptions) {
    this.#options = options;
    const { links } = options;
    const service = implement('StoredLogs', {
      SearchLogs: (request, caller, sink) =>
        this.#search({ ...request, requests: undefined }, caller, sink),
      SearchRequests: ({ requests = RequestFilter.create({}), ...request }, caller, sink) =>
        this.#search({ ...request, requests }, caller, sink),
      ListEndedTasks: async (request, caller) => {
        this.#requireAccess(caller);
        const { answers, silent } = await links.askAll(
          this.#nodeIds(request.selector),
          'NodeLogs',
          (client, call) => client.ListNodeEndedTasks(request, call),
          { timeoutMs: LOG_SEARCH.silenceMs },
        );
        return {
          tasks: [...answers].flatMap(([nodeId, { tasks }]) =>
            tasks.map(({ task, endedUs }) => ({ task: { ...task, nodeId }, endedUs })),
          ),
          notes: [...silent].map(([nodeId, { message: text }]) => ({ nodeId, text })),
        };
      },
    });
    this.services = [service];
  }

  start(): void {
    const { store, links } = this.#options;
    this.#watches.defer(links.watch((nodeId) => void this.#sendKeep([nodeId])));
    this.#watches.defer(
      store.watch(({ changes }) => {
        if (changes.some(({ kind }) => kind === 'cluster')) this.#readKeep();
      }, IGNORE_TASKS),
    );
    this.#readKeep();
  }

  stop(): void {
    this.#watches.dispose();
  }

  async #search(request: SearchLogsRequest, caller: Caller, sink: Sink<SearchLogsResponse>) {
    const { links, store, nowMs } = this.#options;
    this.#requireAccess(caller);
    const problem = searchProblem(request);
    if (problem !== undefined) throw refusal(Code.INVALID_ARGUMENT, problem);
    if (this.#searches >= SEARCHES_MAX) {
      throw refusal(Code.RESOURCE_EXHAUSTED, `this manager has ${SEARCHES_MAX} searches open`);
    }
    const nodes = {
      ids: () => this.#nodeIds(request.selector),
      name: (id: string) => store.view((view) => nodeName(id, view.nodes.get(id))),
      client: (id: string) => links.client(id, 'NodeLogs'),
      notes: request.requests ? this.#missingEntryNodes(request) : [],
      nowMs,
    };
    const write: typeof sink.write = async (response) => {
      this.#requireAccess(caller);
      await sink.write(response);
    };
    const checked = { signal: sink.signal, write };
    this.#searches += 1;
    await new ClusterSearch(request, nodes, checked).run().finally(() => (this.#searches -= 1));
  }

  /** A note for each selected entry node that cannot be searched. A token with a stack cannot work them out. */
  #missingEntryNodes({ selector }: SearchLogsRequest): LogNote[] {
    const { links, store, clusterId } = this.#options;
    const searched = new Set(this.#nodeIds(selector));
    return store.view((view) => {
      const spec = view.clusters.get(clusterId)?.spec;
      if (spec === undefined) return [];
      const isEntry = entryNodeTest(spec);
      return [...view.nodes.all()].flatMap((node) => {
        const { id } = node;
        const isSelected = selector.nodeIds.length === 0 || selector.nodeIds.includes(id);
        if (!isSelected || searched.has(id) || isEngineNode(node) || !isEntry(node)) return [];
        const unasked = links.get(id) ? 'has no log store' : 'is not connected to this manager';
        const cause = node.status.state === NodeStatusState.DOWN ? 'is down' : unasked;
        return {
          nodeId: id,
          text: `node ${nodeName(id, node)} ${cause}; its requests are not shown`,
        };
      });
    });
  }

  #requireAccess({ nodeId, local }: Caller): void {
    if (local || !this.#options.hasLostAccess(nodeId)) return;
    throw refusal(Code.PERMISSION_DENIED, `node ${nodeId} is no longer a manager`);
  }

  /** A node that is down may still have a dead link, which nobody should wait for. */
  #nodeIds({ nodeIds }: StoredLogSelector): string[] {
    const { links, store } = this.#options;
    const wanted = new Set(nodeIds);
    return store.view((view) =>
      links
        .list('NodeLogs')
        .map(({ nodeId }) => nodeId)
        .filter((id) => wanted.size === 0 || wanted.has(id))
        .filter((id) => view.nodes.get(id)?.status.state !== NodeStatusState.DOWN),
    );
  }

  #readKeep(): void {
    const { store, links, clusterId } = this.#options;
    const spec = store.view((view) => view.clusters.get(clusterId)?.spec);
    const keepMs = (spec && logKeepMs(spec)) ?? (this.#keepMs && LOG_STORE.keepMsDefault);
    if (keepMs === this.#keepMs) return;
    this.#keepMs = keepMs;
    void this.#sendKeep(links.list().map(({ nodeId }) => nodeId));
  }

  async #sendKeep(nodeIds: readonly string[]): Promise<void> {
    const { links, log } = this.#options;
    if (this.#keepMs === undefined) return;
    const { silent } = await links.askAll(
      nodeIds.filter((id) => links.get(id)?.services.includes('NodeLogs')),
      'NodeLogs',
      (client, call) => client.SetLogRetention({ keepMs: this.#keepMs ?? 0 }, call),
      { timeoutMs: RETENTION_TIMEOUT_MS },
    );
    // Such a node gets it when its link opens again.
    for (const error of silent.values()) log.debug({ error }, 'cannot send the log retention time');
  }
}

const refusal = (code: Code, cause: string): RpcError =>
  new RpcError(code, `cannot search logs: ${cause}`);
