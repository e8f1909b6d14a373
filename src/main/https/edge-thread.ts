/** The main side of the edge thread. After a crash the new thread is sent everything again. */
import { Caller, messageOnly, Responder, threadStopped } from '../../shared/lanes/calls.ts';
import { identityMessage } from '../../shared/lanes/common.ts';
import type { EdgeThreadData, FromEdge, EdgeCalls, ToEdge } from '../../shared/lanes/edge.ts';
import type { ToMesh } from '../../shared/lanes/mesh.ts';
import { STOP_GRACE_MS } from '../../shared/lanes/mesh.ts';
import type { RequestBatch } from '../../shared/lanes/request-batches.ts';
import {
  type EdgeListener,
  type EdgeNode,
  type EdgeOutage,
  EdgeUpdate,
  type GetResponseSamplesRequest,
  type RequestCounts,
  EdgeRoute,
  type RouteCheck,
  type ServiceSamples,
} from '../../shared/wire/gen/edge.ts';
import type { NodeIdentity } from '../ca/security-context.ts';
import type { Log } from '../log.ts';
import { workerEntry } from '../threads/entry.ts';
import { ThreadPool } from '../threads/thread-pool.ts';
import type { RequestTotals } from '../../shared/lanes/telemetry.ts';
import { countedSince } from './request-totals.ts';
import { GatewayLink } from './gateway-link.ts';
import type { PasswordCalls } from '../../shared/lanes/passwords.ts';
import { PasswordsThread } from './passwords-thread.ts';
import { fallbackCertificate } from '../x509/sites.ts';

const STOP_MS = STOP_GRACE_MS + 4000;

/** The node's view of its peers, which the mesh thread keeps. */
export type PeerHealth = {
  readonly silentNodeIds: readonly string[];
  watch(listener: () => void): void;
  setRoutedNodes(nodes: readonly EdgeNode[]): void;
  toMesh(message: ToMesh): void;
};

export type EdgeThreadOptions = {
  readonly peers: PeerHealth;
  readonly listen: EdgeThreadData;
  readonly identity: () => NodeIdentity;
  /** With all three parts. */
  readonly state: () => EdgeUpdate;
  /** What `onKnown` last received, also before a restart. Empty if there is nothing. */
  readonly known: () => Uint8Array;
  readonly onKnown: (saved: Uint8Array) => void;
  readonly onListeners: (listeners: readonly EdgeListener[]) => void;
  readonly onOutages: (outages: readonly EdgeOutage[]) => void;
  readonly onRequests: (batch: RequestBatch) => void;
  readonly onCounted: (added: readonly RequestTotals[]) => void;
  readonly log: Log;
};

export class EdgeThread {
  counts: readonly RequestCounts[] = [];
  readonly #calls = new Caller<EdgeCalls>({ send: (message) => this.#send(message) }, () =>
    threadStopped('edge'),
  );
  readonly gateway = new GatewayLink((message) => this.#send(message), this.#calls);
  readonly #options: EdgeThreadOptions;
  readonly #pool: ThreadPool<ToEdge, FromEdge>;
  readonly #passwords: PasswordsThread;
  #checks: Responder<PasswordCalls> | undefined;

  constructor(options: EdgeThreadOptions) {
    this.#options = options;
    this.#passwords = new PasswordsThread(options.log);
    this.#pool = new ThreadPool({
      name: 'edge',
      entry: workerEntry('edge'),
      threads: 1,
      log: options.log,
      data: { ...options.listen, fallback: fallbackCertificate(Date.now()) },
      onStart: (lane) => {
        this.#checks = new Responder<PasswordCalls>(
          lane,
          { verify: (check) => this.#passwords.verify(check) },
          { failureOf: messageOnly },
        );
        options.onOutages([]);
        this.counts = [];
        this.renew();
        this.peersChanged();
        for (const message of this.gateway.restart()) lane.send(message);
        const saved = new Uint8Array(options.known());
        if (saved.length > 0) lane.send({ t: 'known', saved });
        lane.send({ t: 'update', message: EdgeUpdate.encode(options.state()) });
      },
      onMessages: (messages) => messages.forEach((message) => this.#handle(message)),
      onEnd: () => this.#calls.failAll(),
    });
  }

  start(): Promise<void> {
    return this.#pool.start();
  }

  async stop(isBackSoon: boolean): Promise<void> {
    if (!isBackSoon) this.#send({ t: 'final' });
    await this.#pool.stop(STOP_MS);
    await this.#passwords.stop();
  }

  /** Call when the identity has changed. */
  renew(): void {
    this.#send(identityMessage(this.#options.identity()));
  }

  peersChanged(): void {
    this.#send({ t: 'silentPeers', nodeIds: this.#options.peers.silentNodeIds });
  }

  update(update: EdgeUpdate): void {
    this.#send({ t: 'update', message: EdgeUpdate.encode(update) });
  }

  check(route: EdgeRoute): Promise<RouteCheck> {
    return this.#calls.call('check', EdgeRoute.encode(route));
  }

  samples(request: GetResponseSamplesRequest): Promise<readonly ServiceSamples[]> {
    return this.#calls.call('samples', request);
  }

  #counted(counts: readonly RequestCounts[]): void {
    this.#options.onCounted(countedSince(this.counts, counts));
    this.counts = counts;
  }

  #send(message: ToEdge): boolean {
    return this.#pool.lane(0)?.send(message) ?? false;
  }

  #handle(message: FromEdge): void {
    if (message.t === 'reply') this.#calls.receive(message);
    else if (message.t === 'call') this.#checks?.receive(message);
    else if (message.t === 'suspect' || message.t === 'busy') this.#options.peers.toMesh(message);
    else if (message.t === 'requests') this.#options.onRequests(message);
    else if (message.t === 'known') this.#options.onKnown(message.saved);
    else if (message.t === 'shed') this.gateway.onShed?.(message);
    else if (message.t === 'counts') this.#counted(message.services);
    else if (message.t === 'listeners') this.#options.onListeners(message.listeners);
    else if (message.t === 'outages') this.#options.onOutages(message.outages);
  }
}
