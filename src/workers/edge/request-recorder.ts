/** Passes what becomes of each request to the metrics, and in batches to the request log. */
import type { FromEdge } from '../../shared/lanes/edge.ts';
import { RequestBacklog } from '../../shared/lanes/request-batches.ts';
import {
  CLIENT_CLOSED,
  encodeRecord,
  loggedHost,
  loggedPath,
} from '../../shared/model/monitoring/request-log.ts';
import type { EdgeService, EdgeUpdate } from '../../shared/wire/gen/edge.ts';
import { LoggedTask } from '../../shared/wire/gen/log_store.ts';
import type { Incoming } from './incoming.ts';
import { RequestCounter } from './request-counts.ts';
import { ResponseSampler } from './response-sampler.ts';

const BATCH_MS = 200;
const BATCH_CHARACTERS = 128 << 10;

type Batch = { readonly source: LoggedTask; readonly timesUs: number[]; readonly lines: string[] };

export class RequestRecorder {
  readonly samples = new ResponseSampler();
  readonly #counter: RequestCounter;
  readonly #backlog: RequestBacklog;
  readonly #batches = new Map<string, Batch>();
  #services: ReadonlyMap<string, EdgeService> = new Map();
  #nodeId = '';
  #isLogging = false;
  #characters = 0;
  #lastUs = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(send: (message: FromEdge) => boolean) {
    this.#counter = new RequestCounter((services) => send({ t: 'counts', services }));
    this.#backlog = new RequestBacklog(send);
  }

  update(nodeId: string, { table, backends }: Pick<EdgeUpdate, 'table' | 'backends'>): void {
    this.#nodeId = nodeId;
    if (backends) this.#services = new Map(backends.services.map((each) => [each.id, each]));
    if (table === undefined) return;
    this.#isLogging = table.requestLog;
    const routed = new Set(table.routes.map(({ serviceId }) => serviceId));
    this.#counter.keepOnly(routed);
    this.samples.keepOnly(routed);
  }

  /** Call before the response begins. */
  observe(client: Incoming, address: string): void {
    const { trace } = client;
    // A request can outlast its service.
    const services = this.#services;
    trace.observer = {
      onHead: () => {
        if (trace.serviceId === '') return;
        const nowMs = performance.now();
        this.#counter.add(trace.serviceId, trace.status, nowMs - trace.startMs);
        this.samples.add(client, address, nowMs);
      },
      onEnd: () => {
        if (trace.status === 0) this.samples.add(client, address, performance.now());
        if (this.#isLogging) this.#log(lineOf(client, address), services.get(trace.serviceId));
      },
    };
  }

  stop(): void {
    this.#isLogging = false;
    this.#counter.stop();
    this.#flush();
    this.#backlog.stop();
  }

  #log(line: string, service: EdgeService | undefined): void {
    const batch = this.#batches.get(service?.id ?? '') ?? this.#openBatch(service);
    // Distinct times keep the order of requests for different services.
    this.#lastUs = Math.max(this.#lastUs + 1, Date.now() * 1000);
    batch.timesUs.push(this.#lastUs);
    batch.lines.push(line);
    this.#characters += line.length;
    if (this.#characters >= BATCH_CHARACTERS) this.#flush();
  }

  #openBatch(service: EdgeService | undefined): Batch {
    const { id: serviceId = '', name: serviceName = '', stack = '' } = service ?? {};
    const taskId = `${serviceId}@${this.#nodeId}`;
    const source = LoggedTask.create({ taskId, serviceId, serviceName, stack });
    this.#timer ??= setTimeout(() => this.#flush(), BATCH_MS).unref();
    return this.#batches.getOrInsert(serviceId, { source, timesUs: [], lines: [] });
  }

  #flush(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    for (const { source, timesUs, lines } of this.#batches.values()) {
      this.#backlog.add({
        t: 'requests',
        source,
        timesUs: new Float64Array(timesUs),
        lines: Buffer.from(`${lines.join('\n')}\n`),
        dropped: 0,
      });
    }
    this.#batches.clear();
    this.#characters = 0;
  }
}

const lineOf = ({ method, authority, target, headers, trace }: Incoming, client: string): string =>
  encodeRecord({
    method,
    host: loggedHost(authority),
    path: loggedPath(target),
    status: trace.status || CLIENT_CLOSED,
    durationMs: performance.now() - trace.startMs,
    bytes: trace.bytes,
    client,
    userAgent: headers['user-agent'] ?? '',
    byProxy: trace.isOwn,
    error: trace.error,
  });
