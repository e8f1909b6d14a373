/** Answers `GetMetrics`. Only the figures of volumes' captures need a leader. */
import { atMost } from '../../../shared/kit/async-streams.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { found } from '../../../shared/rpc/refusals.ts';
import type { GetRequestCountsResponse } from '../../../shared/wire/gen/edge.ts';
import type { GetMetricsRequest, MetricFamily } from '../../../shared/wire/gen/metrics.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { capturedVolumes } from '../problems/data/captured-volumes.ts';
import {
  addConditions,
  addNodes,
  addPreviews,
  addProblems,
  addRouteCertificates,
  addServices,
} from './cluster-series.ts';
import { Samples } from './families.ts';
import { LoopDelay } from './loop-delay.ts';
import { addProcess, addRaft, addStore, addThreads } from './manager-series.ts';
import { nodeNames } from './node-names.ts';
import { addHost, addResponses, addTasks } from './node-series.ts';
import { isReporter } from './reporter.ts';
import type { MetricsSources } from './sources.ts';
import { reportedPools } from '../problems/data/pools.ts';
import { addPools } from './pool-series.ts';
import { addVolumes } from './volume-series.ts';
import { listOfStack } from '../../../shared/model/monitoring/problem-entries.ts';

/** Both are well below Prometheus' default timeout of 10 s. */
const PROBLEMS_WAIT_MS = 4000;
const MANAGER_WAIT_MS = 5000;

const refusal = (code: Code, cause: string): RpcError =>
  new RpcError(code, `cannot read metrics: ${cause}`);

export class Collector implements Disposable {
  readonly #sources: MetricsSources;
  readonly #delay = new LoopDelay();

  constructor(sources: MetricsSources) {
    this.#sources = sources;
  }

  [Symbol.dispose](): void {
    this.#delay[Symbol.dispose]();
  }

  async collect(
    { of, nodeId, stack }: GetMetricsRequest,
    signal: AbortSignal,
  ): Promise<readonly MetricFamily[]> {
    const samples = new Samples();
    if (of === '') {
      if (stack === '') await this.#addManager(samples);
      if (this.#isReporter()) await this.#addCluster(samples, stack);
    } else if (of === 'cluster') await this.#addCluster(samples, stack);
    else if (of === 'node') await this.#addNode(samples, nodeId, stack);
    else if (of !== 'manager')
      throw refusal(Code.INVALID_ARGUMENT, '"of" must be cluster, manager or node');
    else if (stack !== '') throw refusal(Code.INVALID_ARGUMENT, 'managers belong to no stack');
    else if (nodeId === '' || nodeId === this.#sources.security.identity.nodeId)
      await this.#addManager(samples);
    else return await this.#askManager(nodeId, signal);
    return samples.families();
  }

  async #addManager(samples: Samples): Promise<void> {
    const { store, links, listeners, security } = this.#sources;
    const group = this.#sources.group();
    store.view((view) => {
      addRaft(samples, group.report(), (raftId) => group.isReachable(raftId), view);
      addStore(samples, view);
    });
    const queued = listeners().reduce((sum, { callsInLine }) => sum + callsInLine, 0);
    samples.add('skein_certificate_expiry_timestamp_seconds', security.identity.notAfterMs / 1000);
    samples.add('skein_linked_nodes', links.list().length);
    samples.add('skein_rpc_queued_calls', queued);
    samples.add('skein_event_loop_delay_max_seconds', this.#delay.maxMs / 1000);
    addThreads(samples);
    await addProcess(samples);
  }

  async #askManager(nodeId: string, signal: AbortSignal): Promise<readonly MetricFamily[]> {
    const group = this.#sources.group();
    const { addr } = found(
      group.known().find((member) => member.nodeId === nodeId),
      'manager',
      nodeId,
    );
    try {
      using channel = group.connect(addr);
      const call = { signal, timeoutMs: MANAGER_WAIT_MS };
      return (await channel.service('Metrics').GetMetrics({ of: 'manager' }, call)).families;
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      const name = this.#sources.store.view(nodeNames)(nodeId);
      const cause =
        error.code === Code.UNIMPLEMENTED
          ? 'is a Docker Engine'
          : `did not answer: ${error.message}`;
      throw refusal(Code.UNAVAILABLE, `manager ${name} ${cause}`);
    }
  }

  #isReporter(): boolean {
    const group = this.#sources.group();
    const { raftId: self, leader, members } = group.report();
    const candidates = members.map(({ raftId, nodeId }) => {
      const node = this.#sources.store.view((view) => view.nodes.get(nodeId));
      // Followers call each other only in elections, and without a leader no node's status changes.
      const isUp =
        leader === 0n ? group.isReachable(raftId) : node?.status.state === NodeStatusState.READY;
      return { raftId, isUp, isEngine: node !== undefined && isEngineNode(node) };
    });
    return isReporter(self, leader, candidates);
  }

  async #addCluster(samples: Samples, stack: string): Promise<void> {
    const { store, group } = this.#sources;
    samples.add('skein_cluster_state_current', group().report().leader !== 0n);
    await addServices(samples, store, stack);
    store.view((view) => addPreviews(samples, view, stack));
    if (stack === '') await addNodes(samples, store);
    if (stack === '') store.view((view) => addRouteCertificates(samples, view));
    const hasLeader = group().report().leader !== 0n;
    const [list, judged, volumes, pools] = await Promise.all([
      this.#inTime('problems', this.#sources.problems.list()),
      this.#inTime('conditions', this.#sources.problems.conditions({ stack })),
      hasLeader ? capturedVolumes(this.#sources) : [],
      hasLeader && stack === '' ? this.#inTime('pools', reportedPools(this.#sources)) : [],
    ]);
    store.view((view) => addVolumes(samples, view, stack, volumes));
    store.view((view) => addPools(samples, view, pools ?? []));
    addConditions(samples, judged?.conditions ?? []);
    if (list === undefined) return;
    addProblems(samples, (stack === '' ? list : listOfStack(list, stack)).problems);
  }

  /** Undefined if they are not known in time. The other series are then still sent. */
  async #inTime<T>(what: string, answer: Promise<T>): Promise<T | undefined> {
    try {
      return await atMost(PROBLEMS_WAIT_MS, answer);
    } catch (error) {
      this.#sources.log.warn({ error }, `cannot list ${what} for metrics`);
      return undefined;
    }
  }

  async #addNode(samples: Samples, nodeId: string, stack: string): Promise<void> {
    const { store, usage } = this.#sources;
    found(
      store.view((view) => view.nodes.get(nodeId)),
      'node',
      nodeId,
    );
    const request = { nodeIds: [nodeId], stack, withTasks: true, withNodes: stack === '' };
    const [{ nodes, tasks, notes }, counts] = await Promise.all([
      usage.current(request),
      this.#requestCounts(nodeId),
    ]);
    const [silence] = notes;
    if (silence !== undefined) throw refusal(Code.UNAVAILABLE, silence.text);
    store.view((view) => {
      const name = nodeNames(view)(nodeId);
      for (const host of nodes) addHost(samples, host, name);
      addTasks(samples, tasks, name, view);
      addResponses(samples, counts?.services ?? [], { node: name, stack }, view);
      if (stack !== '') return;
      for (const listener of ['proxy', 'ports'] as const) {
        samples.add('skein_connections_shed_total', counts?.shed?.[listener], name, listener);
      }
    });
  }

  async #requestCounts(nodeId: string): Promise<GetRequestCountsResponse | undefined> {
    const { links } = this.#sources;
    if (links.get(nodeId)?.services.includes('NodeEdge') !== true) return undefined;
    const client = links.client(nodeId, 'NodeEdge');
    return client.GetRequestCounts({}, { timeoutMs: MANAGER_WAIT_MS });
  }
}
