/** A daemon's connection to one traffic process. It kills a process that hangs (TRF6). */
import { once } from 'node:events';
import { open, rm } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { codeOf } from '../../../shared/kit/why.ts';
import { Caller, threadStopped } from '../../../shared/lanes/calls.ts';
import type { MeshStop } from '../../../shared/lanes/mesh.ts';
import type { Log } from '../../log.ts';
import type { NamedThreadStats } from '../../base/threads/thread-pool.ts';
import { readProcessFile, signalTrafficProcess, socketName, socketPids } from './locate.ts';
import {
  Connection,
  type FromProcess,
  type Hello,
  type Phase,
  type ToProcess,
} from './protocol.ts';
import { THREAD_STOP_MS } from './threads.ts';
import type { Report, TrafficCalls } from './traffic.ts';

/** Pings are counted instead of seconds, so the time for which the daemon itself was frozen does not count. */
export const PING = { periodMs: 2000, missedIfIdle: 5, missedIfBusy: 60 } as const;
const END_MS = THREAD_STOP_MS + 5000;

/** Whether the main thread is running, or waiting for a CPU or the disk. */
const isBusy = (pid: number): boolean => /^State:\s+[RD]/m.test(readProcessFile(pid, 'status'));

export class Link {
  readonly pid: number;
  readonly calls: Caller<TrafficCalls>;
  readonly closed: Promise<void>;
  hello: Hello | undefined;
  phase: Phase | 'ended' = 'starting';
  threads: readonly NamedThreadStats[] = [];
  hasHung = false;
  lacksDescriptors = false;
  onReport: ((report: Report) => void) | undefined;
  readonly #connection: Connection<ToProcess, FromProcess>;
  readonly #greeted = Promise.withResolvers<void>();
  readonly #serving = Promise.withResolvers<void>();
  readonly #log: Log;
  #missed = { all: 0, idle: 0 };

  private constructor(socket: Socket, pid: number, log: Log) {
    this.pid = pid;
    this.#log = log;
    this.#connection = new Connection(socket, (message) => this.#handle(message));
    this.calls = new Caller(this.#connection, () => threadStopped('traffic'));
    this.closed = this.#watch();
  }

  /** Undefined if no process listens on the socket, or it has ended without a greeting. */
  static async open(directory: string, pid: number, log: Log): Promise<Link | undefined> {
    // The directory's path may be too long for a socket.
    await using handle = await open(directory, 'r');
    const socket = connect({ path: `/proc/self/fd/${handle.fd}/${socketName(pid)}` });
    try {
      await once(socket, 'connect');
    } catch (error) {
      if (['ENOENT', 'ECONNREFUSED', 'ECONNRESET'].includes(String(codeOf(error))))
        return undefined;
      throw error;
    }
    const link = new Link(socket, pid, log);
    await Promise.race([link.#greeted.promise, link.closed]);
    return link.hello && link;
  }

  /** Connects to all processes, oldest first, and deletes the sockets of dead ones. */
  static async openAll(directory: string, log: Log): Promise<Link[]> {
    const links = socketPids(directory).map(async (pid) => {
      const link = await Link.open(directory, pid, log);
      if (link === undefined) await rm(join(directory, socketName(pid)), { force: true });
      return link ?? [];
    });
    return (await Promise.all(links)).flat();
  }

  send(message: ToProcess): void {
    this.#connection.send(message);
  }

  /** Resolves when the process serves, or has ended. */
  takeOver(): Promise<void> {
    this.send({ t: 'takeOver' });
    return Promise.race([this.#serving.promise, this.closed]);
  }

  retire(): void {
    this.phase = 'retired';
    this.send({ t: 'retire' });
  }

  /** Resolves when the process has closed its listeners and connections. */
  async end(reason?: MeshStop): Promise<void> {
    this.send({ t: 'stop', reason });
    const timer = setTimeout(() => this.#kill(), END_MS);
    await this.closed;
    clearTimeout(timer);
  }

  /** Leaves the process running. */
  async disconnect(): Promise<void> {
    const { socket } = this.#connection;
    socket.end().setTimeout(PING.periodMs / 2, () => socket.destroy());
    await this.closed;
  }

  async #watch(): Promise<void> {
    const timer = setInterval(() => this.#ping(), PING.periodMs);
    const error = await this.#connection.closed;
    clearInterval(timer);
    this.#log.debug({ pid: this.pid, error }, 'the connection to a traffic process has closed');
    this.phase = 'ended';
    this.calls.failAll();
  }

  #ping(): void {
    const missed = this.#missed;
    if (missed.all > 0 && !isBusy(this.pid)) missed.idle += 1;
    if (missed.idle >= PING.missedIfIdle || missed.all >= PING.missedIfBusy) return this.#kill();
    missed.all += 1;
    this.send({ t: 'ping' });
  }

  #kill(): void {
    // The connection closes with the process's ports, unless the signal has had no effect.
    if (this.hasHung) return void this.#connection.socket.destroy();
    this.hasHung = true;
    this.#log.warn({ pid: this.pid }, 'a traffic process does not respond; killing it');
    signalTrafficProcess(this.pid, 'SIGKILL');
  }

  #handle(message: FromProcess): void {
    this.#missed = { all: 0, idle: 0 };
    switch (message.t) {
      case 'hello':
        this.hello = message;
        this.phase = message.phase;
        this.#greeted.resolve();
        break;
      case 'serving':
        this.phase = 'serving';
        this.#serving.resolve();
        break;
      case 'pong':
        this.threads = message.threads;
        this.lacksDescriptors = message.lacksDescriptors === true;
        break;
      case 'reply':
        this.calls.receive(message);
        break;
      case 'log':
        this.#log[message.level](Object.fromEntries(message.fields), message.text);
        break;
      case 'fromMesh':
      case 'fromEdge':
        this.onReport?.(message);
        break;
    }
  }
}
