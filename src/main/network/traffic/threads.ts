/**
 * Runs the mesh, edge and passwords threads, passes messages between them, and sends a thread its state again after
 * a crash. It needs nothing else from the daemon (TRF2).
 */
import {
  Caller,
  ifAnswered,
  messageOnly,
  Responder,
  threadStopped,
} from '../../../shared/lanes/calls.ts';
import type { EdgeThreadData, FromEdge, ToEdge } from '../../../shared/lanes/edge.ts';
import type { HandoverData } from '../../../shared/lanes/handover.ts';
import {
  type FromMesh,
  type MeshStop,
  type MeshThreadData,
  silentNodeIds,
  STOP_GRACE_MS,
  type ToMesh,
} from '../../../shared/lanes/mesh.ts';
import type { PasswordCalls } from '../../../shared/lanes/passwords.ts';
import type { PushedTables } from '../../../shared/wire/gen/routes.ts';
import type { Log } from '../../log.ts';
import { workerEntry } from '../../base/threads/entry.ts';
import type { Outlet } from '../../base/threads/thread-options.ts';
import { ThreadPool } from '../../base/threads/thread-pool.ts';
import { PasswordsThread } from './passwords-thread.ts';
import { type Change, TrafficState } from './state.ts';
import type { Report, Traffic, TrafficCalls } from './traffic.ts';

/** Time for a thread to stop, including the grace period of requests. */
export const THREAD_STOP_MS = STOP_GRACE_MS + 5000;

type Name = 'mesh' | 'edge';

/** A request of the handover, until each thread has answered it. */
type Step = PromiseWithResolvers<void> & {
  readonly t: 'takeOver' | 'retire';
  readonly waiting: Set<Name>;
};

export class TrafficThreads implements Traffic {
  readonly state = new TrafficState();
  readonly #log: Log;
  readonly #mesh: ThreadPool<ToMesh, FromMesh>;
  readonly #passwords: PasswordsThread;
  readonly #listeners: ((report: Report) => void)[] = [];
  readonly #calls = { mesh: this.#caller('mesh'), edge: this.#caller('edge') };
  #edge: ThreadPool<ToEdge, FromEdge> | undefined;
  #checks: Responder<PasswordCalls> | undefined;
  #handover: HandoverData | undefined;
  #step: Step | undefined;
  #silentNodeIds: readonly string[] = [];
  #withdrawnIds: readonly string[] = [];
  #isRunning = false;

  constructor(data: MeshThreadData, log: Log) {
    this.#log = log;
    this.#handover = data.handover;
    this.#passwords = new PasswordsThread(log);
    this.#mesh = this.#pool<ToMesh, FromMesh>('mesh', data, {
      feed: () => this.#feedMesh(),
      handle: (message) => this.#fromMesh(message),
    });
  }

  listen(listener: (report: Report) => void): void {
    this.#listeners.push(listener);
  }

  async start(): Promise<void> {
    this.#isRunning = true;
    const started = this.#mesh.start();
    this.#startEdge();
    await started;
  }

  /** With a reason, requests in progress get time to finish. */
  async stop(reason: MeshStop | undefined): Promise<void> {
    this.#isRunning = false;
    if (reason !== undefined) this.#mesh.lane(0)?.send({ t: 'stopping', reason });
    await Promise.all([this.#mesh.stop(THREAD_STOP_MS), this.#edge?.stop(THREAD_STOP_MS)]);
    await this.#passwords.stop();
  }

  send(change: Change): void {
    this.state.record(change);
    this.#toMesh(change);
    this.#toEdge(change);
    if (change.t === 'edge' || change.t === 'update') this.#startEdge();
  }

  readonly call: Traffic['call'] = async (method, request, options) => {
    const { mesh, edge } = this.#calls;
    if (method === 'check' || method === 'samples') return edge.call(method, request, options);
    if (method === 'finish') await ifAnswered(edge.call(method, request, options));
    return mesh.call(method, request, options);
  };

  /** Resolves when the threads listen. */
  async takeOver(): Promise<void> {
    await this.#request('takeOver');
    this.#handover &&= { ...this.#handover, isSuccessor: false };
  }

  /** Resolves when the threads have no connections left. */
  retire(): Promise<void> {
    return this.#request('retire');
  }

  /** Resolves when the thread has handled a message, or does not run. */
  async ping(name: Name): Promise<void> {
    await ifAnswered(this.#calls[name].call('finish', ''));
  }

  /** Terminates a thread as a crash would. */
  async kill(name: Name): Promise<void> {
    await this.#poolOf(name)?.kill(0);
  }

  #poolOf(name: Name) {
    return name === 'mesh' ? this.#mesh : this.#edge;
  }

  #caller(name: Name): Caller<TrafficCalls> {
    return new Caller(
      { send: (message) => this.#poolOf(name)?.lane(0)?.send(message) ?? false },
      () => threadStopped(name),
    );
  }

  #pool<Out, In>(
    name: Name,
    data: MeshThreadData | EdgeThreadData,
    owner: { feed(lane: Outlet<Out>): void; handle(message: In): void },
  ): ThreadPool<Out, In> {
    const currentData = () => ({ ...data, handover: this.#handover });
    return new ThreadPool({
      name,
      entry: workerEntry(name),
      threads: 1,
      log: this.#log,
      get data() {
        return currentData();
      },
      onStart: (lane) => {
        owner.feed(lane);
        if (this.#handover?.isSuccessor === true) this.#ask(name);
      },
      onMessages: (messages) => messages.forEach((message) => owner.handle(message)),
      onEnd: () => {
        this.#calls[name].failAll();
        this.#ask(name);
      },
    });
  }

  #request(t: Step['t']): Promise<void> {
    const names: Name[] = this.#edge === undefined ? ['mesh'] : ['mesh', 'edge'];
    this.#step = { t, waiting: new Set(names), ...Promise.withResolvers<void>() };
    for (const name of names) this.#ask(name);
    return this.#step.promise;
  }

  #ask(name: Name): void {
    if (this.#step === undefined) return;
    const { t, waiting } = this.#step;
    const pool = this.#poolOf(name);
    waiting.add(name);
    if (pool?.lane(0)?.send({ t }) === true || t === 'takeOver') return;
    // The thread's connections have ended with it, and a new thread would listen again.
    void pool?.stop(THREAD_STOP_MS);
    this.#answered(name, 'retire');
  }

  #answered(name: Name, t: Step['t']): void {
    if (this.#step?.t !== t) return;
    this.#step.waiting.delete(name);
    if (this.#step.waiting.size === 0) this.#step.resolve();
  }

  #startEdge(): void {
    const data = this.state.latest('edge')?.data;
    if (data === undefined || !this.#isRunning || this.#edge !== undefined) return;
    this.#edge = this.#pool<ToEdge, FromEdge>('edge', data, {
      feed: (lane) => this.#feedEdge(lane),
      handle: (message) => this.#fromEdge(message),
    });
    this.#edge.start().catch((error: unknown) => {
      const text = 'cannot start the HTTP proxy; retrying at the next change of a route';
      this.#log.error({ error }, text);
      this.#edge = undefined;
    });
  }

  #feedMesh(): void {
    this.#fromMesh({ t: 'nftables', problem: '' });
    this.#fromMesh({ t: 'resolver', problem: '' });
    this.#fromMesh({ t: 'silentPaths', paths: [] });
    for (const change of this.state.snapshot()) {
      if (change.t === 'bridge') void ifAnswered(this.call('bridge', change.bridge));
      else this.#toMesh(change);
    }
  }

  #feedEdge(lane: Outlet<ToEdge>): void {
    this.#checks = new Responder<PasswordCalls>(
      lane,
      { verify: (check) => this.#passwords.verify(check) },
      { failureOf: messageOnly },
    );
    this.#fromEdge({ t: 'outages', outages: [] });
    this.#fromEdge({ t: 'counts', services: [] });
    lane.send({ t: 'withdrawn', taskIds: this.#withdrawnIds });
    lane.send({ t: 'silentPeers', nodeIds: this.#silentNodeIds });
    for (const kind of ['identity', 'targets', 'known', 'update'] as const) {
      const change = this.state.latest(kind);
      if (change !== undefined) lane.send(change);
    }
  }

  #toMesh(change: Change): void {
    const { t } = change;
    if (t !== 'known' && t !== 'update' && t !== 'edge' && t !== 'bridge')
      this.#mesh.lane(0)?.send(change);
  }

  #toEdge(change: Change): void {
    const { t } = change;
    if (t === 'identity' || t === 'targets' || t === 'update') this.#edge?.lane(0)?.send(change);
  }

  /** The mesh thread has applied its part already. */
  #takePushed({ routes, networks, edge }: PushedTables): void {
    this.state.record({ t: 'routes', message: routes });
    this.state.record({ t: 'networks', message: networks, isRestored: false });
    if (this.state.has('update')) this.send({ t: 'update', message: edge });
  }

  #fromMesh(message: FromMesh): void {
    if (message.t === 'pushed') return this.#takePushed(message.tables);
    if (message.t === 'unwanted') return this.state.record(message);
    if (message.t === 'withdrawn') {
      this.#withdrawnIds = message.taskIds;
      this.#edge?.lane(0)?.send(message);
      return;
    }
    if (message.t === 'silentPaths') {
      this.#silentNodeIds = silentNodeIds(message.paths);
      this.#edge?.lane(0)?.send({ t: 'silentPeers', nodeIds: this.#silentNodeIds });
    }
    this.#receive('mesh', { t: 'fromMesh', message });
  }

  #fromEdge(message: FromEdge): void {
    if (message.t === 'known') this.state.record(message);
    if (message.t === 'call') this.#checks?.receive(message);
    else if (message.t === 'suspect' || message.t === 'busy') this.#mesh.lane(0)?.send(message);
    else this.#receive('edge', { t: 'fromEdge', message });
  }

  #receive(name: Name, report: Report): void {
    const { message } = report;
    if (message.t === 'reply') this.#calls[name].receive(message);
    else if (message.t === 'serving') this.#answered(name, 'takeOver');
    else if (message.t === 'drained') this.#answered(name, 'retire');
    else for (const listener of this.#listeners) listener(report);
  }
}
