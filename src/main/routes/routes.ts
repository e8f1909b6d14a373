/**
 * The `Routes` service of the leader: tells Skein's nodes which way published ports lead, and keeps what
 * they say of the ports that they serve. That is in memory alone: after a change of leadership every
 * node says it again.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { PortState } from '../../shared/wire/gen/routes.ts';
import { NodeStatusState } from '../../shared/wire/gen/types.ts';
import { Mark } from '../kit/mark.ts';
import type { Caller } from '../rpc/authorise.ts';
import { Code, RpcError } from '../../shared/rpc/errors.ts';
import { Encoded } from '../../shared/rpc/service.ts';
import { implement, type Implementation, type Sink } from '../rpc/service.ts';
import type { Neighbours, NetworkChanges, RouteChanges } from '../../shared/wire/gen/routes.ts';
import type { Store } from '../store/transaction.ts';
import { RouteBook } from './core/book.ts';
import { type Known, MachineBook } from './core/machines.ts';
import { NeighbourBook } from './core/neighbours.ts';

/** How long changes gather at least, and for each node that is told: at most a twentieth of a core. */
const GATHER_MS = { least: 100, aNode: 1 } as const;

const gatherMs = ({ size }: ReadonlySet<Mark>): number =>
  Math.max(GATHER_MS.least, GATHER_MS.aNode * size);

const tell = (streams: ReadonlySet<Mark>, isNews: boolean | undefined): void => {
  if (isNews === true) for (const mark of streams) mark.set();
};

const notHere = (): RpcError => new RpcError(Code.UNAVAILABLE, 'this manager does not lead');

export class Routes {
  readonly implementation: Implementation;
  readonly #store: Store;
  readonly #reported = new Map<string, readonly PortState[]>();
  readonly #streams = new Set<Mark>();
  readonly #neighbourStreams = new Set<Mark>();
  readonly #networkStreams = new Set<Mark>();
  #book: RouteBook | undefined;
  #neighbours: NeighbourBook | undefined;
  #machines: MachineBook | undefined;
  #unwatch: (() => void) | undefined;

  constructor(store: Store) {
    this.#store = store;
    this.implementation = implement('Routes', {
      Watch: (_request, _caller, sink) => this.#watch(sink),
      WatchNeighbours: (_request, { nodeId }, sink) => this.#watchNeighbours(nodeId, sink),
      WatchNetworks: (_request, { nodeId }, sink) => this.#watchNetworks(nodeId, sink),
      Report: ({ ports }, caller) => this.#report(caller, ports),
      ListPorts: () => this.#list(),
    });
  }

  /** Begins to lead. */
  start(): void {
    this.#book = this.#store.view((view) => new RouteBook(view));
    this.#neighbours = this.#store.view((view) => new NeighbourBook(view));
    this.#machines = this.#store.view((view) => new MachineBook(view));
    this.#unwatch = this.#store.watch(({ changes }) =>
      this.#store.view((view) => {
        tell(this.#streams, this.#book?.commit(changes, view));
        tell(this.#neighbourStreams, this.#neighbours?.commit(changes));
        tell(this.#networkStreams, this.#machines?.commit(changes, view));
      }),
    );
  }

  stop(): void {
    this.#unwatch?.();
    this.#book = undefined;
    this.#neighbours = undefined;
    this.#machines = undefined;
    this.#reported.clear();
    const streams = [this.#streams, this.#neighbourStreams, this.#networkStreams];
    for (const marks of streams) for (const mark of marks) mark.fail(notHere());
  }

  async #watch(sink: Sink<RouteChanges>): Promise<void> {
    const mark = new Mark();
    this.#streams.add(mark);
    try {
      for (let known = 0; ;) {
        if (this.#book === undefined) throw notHere();
        const news = this.#book.newsSince(known);
        known = this.#book.edition;
        if (news !== undefined) await sink.write(new Encoded(news));
        await mark.next(sink.signal);
        await sleep(gatherMs(this.#streams), undefined, { signal: sink.signal });
      }
    } finally {
      this.#streams.delete(mark);
    }
  }

  async #watchNeighbours(nodeId: string, sink: Sink<Neighbours>): Promise<void> {
    const mark = new Mark();
    this.#neighbourStreams.add(mark);
    try {
      for (let told: Uint8Array | undefined; ;) {
        const book = this.#neighbours;
        if (book === undefined) throw notHere();
        const news = this.#store.view((view) => book.tasksFor(nodeId, view));
        if (told === undefined || !Buffer.from(news).equals(told))
          await sink.write(new Encoded(news));
        told = news;
        await mark.next(sink.signal);
        await sleep(GATHER_MS.least, undefined, { signal: sink.signal });
      }
    } finally {
      this.#neighbourStreams.delete(mark);
    }
  }

  async #watchNetworks(nodeId: string, sink: Sink<NetworkChanges>): Promise<void> {
    const mark = new Mark();
    this.#networkStreams.add(mark);
    try {
      for (let known: Known | undefined; ;) {
        if (this.#machines === undefined) throw notHere();
        const news = this.#machines.newsFor(nodeId, known);
        known = news?.known ?? known;
        if (news !== undefined) await sink.write(new Encoded(news.message));
        await mark.next(sink.signal);
        await sleep(gatherMs(this.#networkStreams), undefined, { signal: sink.signal });
      }
    } finally {
      this.#networkStreams.delete(mark);
    }
  }

  #report({ nodeId }: Caller, ports: readonly PortState[]): Record<string, never> {
    if (this.#book === undefined) throw notHere();
    if (ports.length === 0) this.#reported.delete(nodeId);
    else this.#reported.set(nodeId, ports);
    return {};
  }

  #list(): { nodes: { nodeId: string; ports: readonly PortState[] }[] } {
    return this.#store.view((view) => {
      const nodes = [...this.#reported].filter(([nodeId]) => {
        const state = view.nodes.get(nodeId)?.status.state;
        if (state === undefined) this.#reported.delete(nodeId);
        return state === NodeStatusState.READY;
      });
      return { nodes: nodes.map(([nodeId, ports]) => ({ nodeId, ports })) };
    });
  }
}
