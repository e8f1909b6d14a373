/**
 * Sends a scrape to a task, as a forwarded connection on the link of its node. The response passes through as
 * bytes; the HTTP thread parses it.
 */
import { once } from 'node:events';
import {
  declaresMetrics,
  type MetricsEndpoint,
  metricsEndpointOf,
  SCRAPE_LIMITS,
} from '../../../shared/model/monitoring/metrics.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { ScrapeTaskResponse } from '../../../shared/wire/gen/metrics.ts';
import { NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import { nodeName, noLink } from '../../cluster/link/no-link.ts';
import type { NodeLinks } from '../../cluster/link/node-links.ts';
import type { Sink } from '../../cluster/rpc/service.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';

const NODE_ERROR_LENGTH_MAX = 500;

type Target = MetricsEndpoint & {
  readonly taskId: string;
  readonly nodeId: string;
  readonly node: string;
};
type Limits = { readonly [K in keyof typeof SCRAPE_LIMITS]: number };

const failure = (code: Code, taskId: string, cause: string): RpcError =>
  new RpcError(code, `cannot scrape task ${taskId}: ${cause}`);

function targetOf(view: View, taskId: string): Target {
  const task = view.tasks.get(taskId);
  const service = task && view.services.get(task.serviceId);
  if (task === undefined || service === undefined) {
    throw new RpcError(Code.NOT_FOUND, `task ${taskId} not found`);
  }
  const { name, labels } = service.spec.annotations;
  if (!declaresMetrics(labels)) {
    throw failure(
      Code.NOT_FOUND,
      taskId,
      `service ${name} declares no metrics; set "x-skein: { metrics: { port: PORT } }"`,
    );
  }
  const endpoint = metricsEndpointOf(labels);
  if (typeof endpoint === 'string') {
    throw failure(Code.FAILED_PRECONDITION, taskId, `the service's label ${endpoint}`);
  }
  if (task.state !== TaskState.RUNNING) throw failure(Code.NOT_FOUND, taskId, 'it is not running');
  const { nodeId } = task;
  const node = view.nodes.get(nodeId);
  // It may still have a dead link.
  if (node?.status.state === NodeStatusState.DOWN) throw noLink(nodeId, node);
  return { ...endpoint, taskId, nodeId, node: nodeName(nodeId, node) };
}

const requestOf = ({ port, path }: MetricsEndpoint): Buffer =>
  Buffer.from(
    [
      `GET ${path} HTTP/1.1`,
      `Host: localhost:${port}`,
      'User-Agent: Skein',
      'Accept: text/plain;version=0.0.4,*/*;q=0.1',
      'Accept-Encoding: identity',
      'Connection: close',
      '\r\n',
    ].join('\r\n'),
  );

export class TaskScrapes {
  readonly #store: Pick<Store, 'view'>;
  readonly #links: Pick<NodeLinks, 'client'>;
  readonly #limits: Limits;
  /** The number of scrapes in progress, by node ID. */
  readonly #open = new Map<string, number>();

  /** Only tests have other limits. */
  constructor(
    store: Pick<Store, 'view'>,
    links: Pick<NodeLinks, 'client'>,
    limits: Limits = SCRAPE_LIMITS,
  ) {
    this.#store = store;
    this.#links = links;
    this.#limits = limits;
  }

  async scrape(taskId: string, sink: Sink<ScrapeTaskResponse>): Promise<void> {
    const target = this.#store.view((view) => targetOf(view, taskId));
    using _ = this.#count(target);
    const over = new AbortController();
    const signal = AbortSignal.any([sink.signal, over.signal]);
    const { timeoutMs } = this.#limits;
    const cause = `it took longer than the limit of ${timeoutMs / 1000} s`;
    const timer = setTimeout(
      () => over.abort(failure(Code.DEADLINE_EXCEEDED, taskId, cause)),
      timeoutMs,
    );
    try {
      // The race also ends a scrape whose caller has stopped reading.
      await Promise.race([once(over.signal, 'abort'), this.#copy(target, sink, signal)]);
      over.signal.throwIfAborted();
    } finally {
      clearTimeout(timer);
      over.abort();
    }
  }

  async #copy(target: Target, sink: Sink<ScrapeTaskResponse>, signal: AbortSignal): Promise<void> {
    let bytes = 0;
    for await (const data of this.#response(target, signal)) {
      if ((bytes += data.length) > this.#limits.bytes) {
        const cause = `its response exceeds the limit of ${this.#limits.bytes} bytes`;
        throw failure(Code.RESOURCE_EXHAUSTED, target.taskId, cause);
      }
      await sink.write({ data });
    }
  }

  async *#response(target: Target, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const { taskId, port, nodeId, node } = target;
    const stream = this.#links.client(nodeId, 'NodeAccess').Forward({ signal });
    // If a write fails, the responses have the reason. The input stays open: many servers take its end for a hang-up.
    void stream
      .write({ start: { taskId, port } })
      .then(() => stream.write({ data: requestOf(target) }))
      .catch(() => undefined);
    try {
      for await (const { data, endOfData } of stream.responses) {
        if (data.length > 0) yield data;
        if (endOfData) return;
      }
    } catch (error) {
      signal.throwIfAborted();
      if (!(error instanceof RpcError)) throw error;
      // Not the node's own code, which could pass for a refusal of the token.
      const cause = `node ${node}: ${error.message.slice(0, NODE_ERROR_LENGTH_MAX)}`;
      throw failure(Code.UNAVAILABLE, taskId, cause);
    }
  }

  #count({ taskId, nodeId, node }: Target): Disposable {
    const open = this.#open.get(nodeId) ?? 0;
    if (open >= this.#limits.perNode) {
      const cause = `this manager has its limit of ${open} scrapes in progress on node ${node}`;
      throw failure(Code.RESOURCE_EXHAUSTED, taskId, cause);
    }
    this.#open.set(nodeId, open + 1);
    return {
      [Symbol.dispose]: () => {
        const left = (this.#open.get(nodeId) ?? 1) - 1;
        if (left === 0) this.#open.delete(nodeId);
        else this.#open.set(nodeId, left);
      },
    };
  }
}
