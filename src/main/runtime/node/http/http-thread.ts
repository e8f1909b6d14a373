/** The main side of the HTTP thread: hands it every connection, and starts it if it is not running. */
import type { Socket } from 'node:net';
import manifest from '../../../../../package.json' with { type: 'json' };
import {
  Caller,
  ifAnswered,
  type Responder,
  threadStopped,
} from '../../../../shared/lanes/calls.ts';
import type {
  ConnectionMode,
  FromHttp,
  HttpCalls,
  HttpThreadData,
  ManagerCalls,
  NodeState,
  ToHttp,
} from '../../../../shared/lanes/http.ts';
import { SharedStoreIndex } from '../../../../shared/lanes/store-index.ts';
import type { Component } from '../../../base/kit/components.ts';
import type { Log } from '../../../log.ts';
import { workerEntry } from '../../../base/threads/entry.ts';
import { OnDemandThread } from '../../../base/threads/on-demand-thread.ts';
import type { Outlet } from '../../../base/threads/thread-options.ts';
import { type LocalManager, threadCalls } from './thread-calls.ts';

export type HttpThreadOptions = {
  readonly node: () => NodeState;
  readonly manager: () => LocalManager | undefined;
  readonly engineSockets: () => readonly string[];
  readonly log: Log;
  /** For tests: how long the thread stays without work. */
  readonly idleMs?: number;
};

/** Connections that may wait for the thread to take them. */
const WAITING_MAX = 1024;

/** The thread has a shorter limit of its own. This one is for a thread that hangs. */
const DRAIN_TIMEOUT_MS = 4000;

type Waiting = { readonly socket: Socket; readonly mode: ConnectionMode };

/** Node can transfer only TCP sockets between threads, so the thread duplicates the descriptor. */
const descriptorOf = (socket: Socket): number => Number(Reflect.get(socket, '_handle')?.fd);

export class HttpThread implements Component {
  readonly name = 'HTTP thread';
  readonly #options: HttpThreadOptions;
  readonly #waiting = new Map<number, Waiting>();
  readonly #storeIndex = new SharedStoreIndex();
  readonly #caller = new Caller<HttpCalls>({ send: (message) => this.#thread.send(message) }, () =>
    threadStopped('HTTP'),
  );
  readonly #thread: OnDemandThread<ToHttp, FromHttp>;
  #responder: Responder<ManagerCalls> | undefined;
  #lastId = 0;
  #isDraining = false;
  #isStopped = false;

  constructor(options: HttpThreadOptions) {
    this.#options = options;
    const { log, idleMs } = options;
    const data: HttpThreadData = { version: manifest.version, storeIndex: this.#storeIndex.memory };
    this.#thread = new OnDemandThread({
      name: 'http',
      entry: workerEntry('http'),
      log,
      data,
      idleMs,
      onStart: (lane) => this.#onStart(lane),
      onMessages: (messages) => messages.forEach((message) => this.#handle(message)),
      onEnd: () => {
        this.#caller.failAll();
        void this.#responder?.abortAll();
      },
      isBusy: () => this.#isBusy(),
      onFailure: (error) => {
        log.error({ error }, 'cannot start the HTTP thread; retrying at the next connection');
        this.#closeWaiting();
      },
    });
  }

  get isStarted(): boolean {
    return this.#thread.isStarted;
  }

  /** Takes over a connection that was accepted paused. */
  serve(socket: Socket, mode: ConnectionMode): void {
    if (this.#isStopped || this.#waiting.size >= WAITING_MAX) return void socket.destroy();
    const id = (this.#lastId += 1);
    this.#waiting.set(id, { socket, mode });
    const { lane } = this.#thread;
    this.#thread.wake();
    // A thread that starts now, or after a crash, is sent all waiting connections.
    if (lane === undefined) return;
    this.nodeChanged();
    lane.send({ t: 'connection', id, fd: descriptorOf(socket), mode });
  }

  nodeChanged(): void {
    this.#thread.lane?.send(this.#nodeMessage());
  }

  /** Terminates the thread as a crash would: for tests. */
  async kill(): Promise<void> {
    await this.#thread.kill();
  }

  /** Resolves when clients have finished the polls that they have begun, within a few seconds. */
  async drain(): Promise<void> {
    this.#isDraining = true;
    this.#thread.restartIdleTime();
    await ifAnswered(this.#caller.call('drain', undefined, { timeoutMs: DRAIN_TIMEOUT_MS }));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#thread.stop();
    this.#closeWaiting();
  }

  #nodeMessage(): ToHttp {
    return { t: 'node', state: this.#options.node(), engineSockets: this.#options.engineSockets() };
  }

  /** The thread's answer holds until it gets another connection, because nothing else gives it work. */
  async #isBusy(): Promise<boolean> {
    return (
      this.#waiting.size > 0 || ((await ifAnswered(this.#caller.call('isBusy', undefined))) ?? true)
    );
  }

  #onStart(lane: Outlet<ToHttp>): void {
    this.#responder = threadCalls(lane, this.#options.manager, this.#storeIndex);
    lane.send(this.#nodeMessage());
    if (this.#isDraining) void this.drain();
    for (const [id, { socket, mode }] of this.#waiting) {
      lane.send({ t: 'connection', id, fd: descriptorOf(socket), mode });
    }
  }

  #handle(message: FromHttp): void {
    if (message.t === 'adopted') {
      this.#waiting.get(message.id)?.socket.destroy();
      this.#waiting.delete(message.id);
    } else if (message.t === 'allClosed') {
      this.#thread.restartIdleTime();
    } else if (message.t === 'reply') {
      this.#caller.receive(message);
    } else {
      this.#responder?.receive(message);
    }
  }

  #closeWaiting(): void {
    for (const { socket } of this.#waiting.values()) socket.destroy();
    this.#waiting.clear();
  }
}
