/**
 * The leader's `Edge` service: sends routes, certificates and backends to the nodes, and keeps their reports in
 * memory. Nodes report again to the next leader.
 */
import { isEngineNode } from '../../shared/model/engines.ts';
import { routeLabels } from '../../shared/model/http-routes.ts';
import { Code, RpcError } from '../../shared/rpc/errors.ts';
import { Encoded } from '../../shared/rpc/service.ts';
import {
  type EdgeListener,
  type EdgeService as RoutedService,
  EdgeUpdate,
  type EntryNode,
  type ReportEdgeRequest,
} from '../../shared/wire/gen/edge.ts';
import { NodeStatusState } from '../../shared/wire/gen/types.ts';
import type { Init } from '../../shared/wire/runtime.ts';
import { Feed } from '../link/feed.ts';
import { implement, type Implementation, type Sink } from '../rpc/service.ts';
import type { Change, Store } from '../store/transaction.ts';
import type { View } from '../store/view.ts';
import { edgeBackends, edgeServices, routedServices } from './core/edge-index.ts';
import type { EdgeSupply, ReadEdgeSupply } from './edge-supply.ts';
import { routeTable } from './core/route-table.ts';
import type { NodeLinks } from '../link/node-links.ts';

/** Changes are gathered for this long, and for a millisecond per node in a large cluster. */
const GATHER_MS = 50;
const PROBE_MS = 3000;
const REPORT_MAX = { listeners: 32, outages: 100, text: 300, maintenance: 256 << 10 } as const;

/** An encoded `EdgeUpdate` for each field. Protobuf merges messages that follow each other. */
type Parts = { table: Buffer; certificates: Buffer; backends: Buffer };

const PART_NAMES = ['table', 'certificates', 'backends'] as const;

/** Returns `old` if nothing has changed, so that streams compare by identity. */
function encode(update: Init<EdgeUpdate>, old?: Buffer): Buffer {
  const bytes = Buffer.from(EdgeUpdate.encode(EdgeUpdate.create(update)));
  return old?.equals(bytes) === true ? old : bytes;
}

const NOTHING: Readonly<Parts> = {
  table: encode({ table: {} }),
  certificates: encode({ certificates: {} }),
  backends: encode({ backends: {} }),
};

export class EdgeService {
  readonly implementation: Implementation;
  readonly #store: Pick<Store, 'view' | 'watch'>;
  readonly #readSupply: ReadEdgeSupply;
  readonly #feed = new Feed<EdgeUpdate>((streams) => Math.max(GATHER_MS, streams));
  readonly #reported = new Map<string, ReportEdgeRequest>();
  /** The nodes that were last sent the routes. */
  readonly #entryIds = new Set<string>();
  readonly #companionPorts = new Map<string, number>();
  readonly #forEntries = { ...NOTHING };
  readonly #forOthers = { ...NOTHING };
  #services = new Map<string, RoutedService>();
  #supply: EdgeSupply | undefined;
  #lacksAccess = false;
  #isTableStale = true;
  #areBackendsStale = true;

  constructor(
    store: Pick<Store, 'view' | 'watch'>,
    readSupply: ReadEdgeSupply,
    links: Pick<NodeLinks, 'client' | 'askAll'>,
  ) {
    this.#store = store;
    this.#readSupply = readSupply;
    this.implementation = implement('Edge', {
      Watch: ({ listens }, { nodeId }, sink) => this.#watch(nodeId, listens, sink),
      Report: (report, { nodeId }) => (this.#report(nodeId, report), {}),
      ListRouteChecks: async ({ serviceId, withVisits }, _caller, { signal }) => {
        this.#feed.requireLeader();
        const { checkRoutes, countVisits } = await import('./route-checks.ts');
        const context = { store, links, entryIds: [...this.#entryIds] };
        const [checked, visits] = await Promise.all([
          checkRoutes(context, serviceId, signal),
          withVisits ? countVisits(context, serviceId, signal) : [],
        ]);
        return { ...checked, visits };
      },
      ListEntryNodes: async ({ probe }, _caller, { signal }) => ({
        nodes: this.#list(),
        silentNodeIds: probe ? await this.#probe(links, signal) : [],
      }),
    });
  }

  start(): void {
    this.#isTableStale = true;
    const unwatch = this.#store.watch(({ changes }) => {
      for (const change of changes) this.#note(change);
      if (this.#isTableStale || this.#areBackendsStale) this.#feed.wakeAll();
    });
    this.#feed.start(unwatch);
  }

  stop(): void {
    this.#feed.stop();
    this.#reported.clear();
    this.#entryIds.clear();
    this.#companionPorts.clear();
  }

  /** The port is 0 for a node without a companion. */
  setCompanionPort(nodeId: string, port: number): void {
    if (port === 0) this.#companionPorts.delete(nodeId);
    else this.#companionPorts.set(nodeId, port);
    this.#areBackendsStale = true;
    this.#feed.wakeAll();
  }

  #note({ kind, action, object }: Change): void {
    if (kind === 'task')
      this.#areBackendsStale ||= this.#services.size > 0 && this.#services.has(object.serviceId);
    else if (kind === 'service') {
      const { labels } = object.spec.annotations;
      this.#isTableStale ||= this.#services.has(object.id) || routeLabels(labels).length > 0;
      // A route may already name it as its authentication service.
      this.#isTableStale ||= action === 'create' && this.#lacksAccess;
    } else if (this.#services.size === 0) return;
    else if (kind === 'node') this.#areBackendsStale = true;
    else this.#isTableStale ||= kind === 'secret' || kind === 'resource' || kind === 'cluster';
  }

  async #watch(nodeId: string, listens: boolean, sink: Sink<EdgeUpdate>): Promise<void> {
    if (!listens)
      this.#report(nodeId, { listeners: [], outages: [], guards: undefined, overload: '' });
    let sent: Partial<Parts> = {};
    const next = (): Encoded[] => {
      const parts = { ...this.#store.view((view) => this.#partsFor(nodeId, listens, view)) };
      const changed = PART_NAMES.flatMap((name) =>
        parts[name] === sent[name] ? [] : [parts[name]],
      );
      sent = parts;
      return changed.length === 0 ? [] : [new Encoded(Buffer.concat(changed))];
    };
    await this.#feed.serve(sink, { next });
  }

  /** Only entry nodes get routes and keys (EDG10). */
  #partsFor(nodeId: string, listens: boolean, view: View): Parts {
    if (this.#isTableStale) this.#readTable(view);
    if (this.#areBackendsStale) {
      const backends = edgeBackends([...this.#services.values()], this.#companionPorts, view);
      this.#forEntries.backends = encode({ backends }, this.#forEntries.backends);
      const services = backends.services.map((service) => ({ ...service, tasks: [] }));
      this.#forOthers.backends = encode({ backends: { services } }, this.#forOthers.backends);
      this.#areBackendsStale = false;
    }
    const node = listens ? view.nodes.get(nodeId) : undefined;
    const isEntry = node !== undefined && !isEngineNode(node) && this.#supply?.isEntry(node);
    if (isEntry === true) this.#entryIds.add(nodeId);
    else this.#entryIds.delete(nodeId);
    return isEntry === true ? this.#forEntries : this.#forOthers;
  }

  #readTable(view: View): void {
    const routed = routedServices(view);
    const services = edgeServices(routed, view);
    this.#services = new Map(services.map((service) => [service.id, service]));
    this.#supply = routed.length === 0 ? undefined : this.#readSupply(view);
    const { acmeThumbprint = '', trustedProxies = [], certificates = [] } = this.#supply ?? {};
    const requestLog = this.#supply?.requestLog ?? false;
    const table = {
      ...routeTable(routed, view),
      acmeThumbprint,
      trustedProxies,
      requestLog,
    };
    this.#lacksAccess = table.routes.some(({ access }) => access?.closed === true);
    const parts = this.#forEntries;
    parts.table = encode({ table }, parts.table);
    parts.certificates = encode({ certificates: { certificates } }, parts.certificates);
    this.#isTableStale = false;
    this.#areBackendsStale = true;
  }

  #report(nodeId: string, { listeners, outages, guards, overload }: ReportEdgeRequest): void {
    this.#feed.requireLeader();
    const isTooLong = ({ scheme, host, error }: EdgeListener): boolean =>
      scheme.length + host.length + error.length > REPORT_MAX.text;
    if (
      listeners.length > REPORT_MAX.listeners ||
      listeners.some(isTooLong) ||
      (guards?.maintenance.join().length ?? 0) > REPORT_MAX.maintenance ||
      overload.length > REPORT_MAX.text ||
      outages.length > REPORT_MAX.outages ||
      outages.some(({ serviceId, reason }) => serviceId.length + reason.length > REPORT_MAX.text)
    ) {
      throw new RpcError(Code.INVALID_ARGUMENT, 'the report is too large');
    }
    this.#reported.set(nodeId, { listeners, outages, guards, overload });
  }

  async #probe(links: Pick<NodeLinks, 'askAll'>, signal: AbortSignal): Promise<string[]> {
    const ready = this.#store.view((view) =>
      [...this.#entryIds].filter(
        (id) => view.nodes.get(id)?.status.state === NodeStatusState.READY,
      ),
    );
    const { silent } = await links.askAll(
      ready,
      'NodeEdge',
      (node, options) => node.GetRequestCounts({}, options),
      { timeoutMs: PROBE_MS, signal },
    );
    // Other errors come from older nodes, which lack the call.
    return [...silent].flatMap(([id, { code }]) =>
      code === Code.UNAVAILABLE || code === Code.DEADLINE_EXCEEDED ? id : [],
    );
  }

  #list(): EntryNode[] {
    this.#feed.requireLeader();
    return this.#store.view((view) =>
      [...this.#reported].flatMap(([nodeId, report]) => {
        const state = view.nodes.get(nodeId)?.status.state;
        if (state === undefined) this.#reported.delete(nodeId);
        return state === NodeStatusState.READY ? { nodeId, ...report } : [];
      }),
    );
  }
}
