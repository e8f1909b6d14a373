/**
 * Allocation: tells its thread what is committed, and writes which addresses and ports it gives.
 *
 * A thread that dies is replaced by one that is told what the store holds, after all that its
 * predecessor had answered is committed: the store is where allocations live, the thread only keeps
 * count of them.
 */
import type { FromAllocator, ToAllocator } from '../../../shared/lanes/allocation.ts';
import { type Change, StoreError } from '../../store/transaction.ts';
import type { OpenThreads, Outlet, Threads } from '../../threads/thread-options.ts';
import { ThreadPool } from '../../threads/thread-pool.ts';
import { workerEntry } from '../../threads/entry.ts';
import type { Controller, Leading, Reconciliation, Enqueue } from '../../store/controller.ts';
import { AllocationMirror } from './mirror.ts';
import { AllocationWriter, type Write } from './writer.ts';

/** How full a network is: of the addresses it gives by itself, those in use. */
export type Usage = { readonly used: number; readonly total: number };

/** All that is looked at. */
const THREAD = 'thread';
/** Objects and tasks that are looked at, before others have their turn. */
const RECONCILE_BATCH = 500;

/** What the thread gets to finish when nothing that it answers is wanted any more. */
const STOP_DEADLINE_MS = 250;

/** How much the thread knows: of the store not all yet, when it is asked nothing. */
type Knows = 'nothing' | 'some' | 'all';

export class Allocation implements Controller {
  readonly name = 'allocation';
  readonly #leading: Leading;
  readonly #threads: Threads<ToAllocator>;
  readonly #mirror: AllocationMirror;
  readonly #writer: AllocationWriter;
  /** To the thread, while what it says counts. */
  #lane: Outlet<ToAllocator> | undefined;
  #knows: Knows = 'nothing';
  #isStopped = false;
  #enqueue: () => void = () => undefined;
  /** Those who asked how full the networks are. */
  #measuring: ((usage: ReadonlyMap<string, Usage>) => void)[] = [];

  /** @param open the real threads unless given: for a simulation */
  constructor(
    leading: Leading,
    open: OpenThreads<ToAllocator, FromAllocator> = (options) => new ThreadPool(options),
  ) {
    this.#leading = leading;
    const { store, env, log } = leading;
    this.#writer = new AllocationWriter({
      store,
      env,
      onRefused: (write, error) => log.error({ write, error }, 'cannot write an allocation'),
      onLost: (error) => this.#onLost(error),
    });
    this.#mirror = new AllocationMirror({
      send: (message) => void this.#lane?.send(message),
      write: (write) => this.#writer.add(write),
    });
    this.#threads = open({
      name: 'allocator',
      entry: workerEntry('allocator'),
      threads: 1,
      resourceLimits: {},
      log,
      onStart: (lane) => {
        this.#lane = lane;
        this.#knows = 'nothing';
        this.#enqueue();
      },
      onMessages: (messages) => {
        if (this.#lane !== undefined) for (const message of messages) this.#take(message);
      },
    });
  }

  async open(enqueue: Enqueue): Promise<AsyncDisposable> {
    this.#enqueue = () => enqueue(THREAD);
    await this.#threads.start();
    return { [Symbol.asyncDispose]: () => this.#stop() };
  }

  /** Ends the thread; what it had answered is written if this manager still may. */
  async #stop(): Promise<void> {
    this.#isStopped = true;
    this.#lane = undefined;
    await this.#threads.stop(STOP_DEADLINE_MS);
    this.#reportUsage(new Map());
    await this.#writer.idle();
  }

  /** Terminates the thread as it stands, as a crash would: for tests. */
  async kill(): Promise<void> {
    await this.#threads.kill(0);
  }

  /** Counters of the thread's lane. */
  stats(): ReturnType<Threads<ToAllocator>['stats']> {
    return this.#threads.stats();
  }

  /** How full each network is, by id; without the networks that have nothing to give yet. */
  usage(): Promise<ReadonlyMap<string, Usage>> {
    const { promise, resolve } = Promise.withResolvers<ReadonlyMap<string, Usage>>();
    this.#measuring.push(resolve);
    this.#enqueue();
    return promise;
  }

  onChanges(changes: readonly Change[], enqueue: Enqueue): void {
    for (const change of changes) this.#mirror.note(change);
    if (this.#mirror.hasNews) enqueue(THREAD);
  }

  *reconcile(): Reconciliation {
    const lane = this.#lane;
    const { store } = this.#leading;
    const isOver = (): boolean => lane !== this.#lane || lane?.dropped !== false;
    if (this.#knows === 'nothing') {
      yield this.#writer.idle(); // what the thread before it answered
      if (isOver()) return undefined; // the next one marks this again
      store.view((view) => this.#mirror.begin(view));
      this.#knows = 'some';
    }
    while (this.#knows === 'some' || this.#mirror.hasNews || this.#measuring.length > 0) {
      if (lane?.full === true) yield lane.ready();
      if (isOver()) return undefined;
      const hasResults = store.view((view) => this.#mirror.sync(view, RECONCILE_BATCH));
      const isFirst = this.#knows === 'some' && !this.#mirror.hasNews;
      if (isFirst) this.#knows = 'all';
      if (this.#knows === 'all' && (isFirst || hasResults || this.#measuring.length > 0)) {
        this.#mirror.endTurn(this.#measuring.length > 0);
      }
      if (!this.#mirror.hasNews) return undefined;
      yield undefined;
    }
    return undefined;
  }

  #reportUsage(usage: ReadonlyMap<string, Usage>): void {
    for (const resolve of this.#measuring.splice(0)) resolve(usage);
  }

  /** What the thread says. */
  #take(message: FromAllocator): void {
    const { networks, services, nodes } = this.#mirror;
    const networkId = (number: number): string => networks.at(number)?.id ?? '';
    switch (message.t) {
      case 'network': {
        const id = networkId(message.network);
        if (id !== '') this.#writer.add({ op: 'network', id, grant: message.grant });
        return;
      }
      case 'service': {
        const known = services.at(message.service);
        if (known?.revision !== message.revision) return;
        const { published } = message;
        const vips = message.vips.map(({ network, address }) => ({
          networkId: networkId(network),
          addr: address,
        }));
        this.#writer.add({ op: 'service', id: known.id, spec: known.spec, vips, published });
        return;
      }
      case 'node': {
        const id = nodes.at(message.node)?.id;
        const attachments = message.attachments.map(({ network, address }) => ({
          networkId: networkId(network),
          addresses: [address],
        }));
        if (id !== undefined) this.#writer.add({ op: 'node', id, attachments });
        return;
      }
      case 'tasks':
        for (const write of taskWrites(message, this.#mirror)) this.#writer.add(write);
        return;
      case 'waiting':
        return this.#takeWaiting(message);
      case 'notice':
        this.#leading.log.warn({}, message.text);
        return;
      case 'usage':
        return this.#reportUsage(
          new Map(
            message.networks
              .filter(({ total }) => total > 0)
              .map(({ network, used, total }) => [networkId(network), { used, total }]),
          ),
        );
      case 'turned':
        return this.#mirror.turned(message.turn);
    }
  }

  #takeWaiting(message: Extract<FromAllocator, { t: 'waiting' }>): void {
    const { text } = message;
    const { networks, services, nodes, tasks } = this.#mirror;
    for (const number of message.tasks) {
      const id = tasks.idOf(number);
      if (id !== '') this.#writer.add({ op: 'waits', id, text });
    }
    const others = {
      networks: message.networks.map((number) => networks.at(number)?.id),
      services: message.services.map((number) => services.at(number)?.id),
      nodes: message.nodes.map((number) => nodes.at(number)?.id),
    };
    const count = Object.values(others).flat().length;
    if (count > 0) this.#leading.log.warn(others, `not allocated yet: ${text}`);
  }

  #onLost(error: unknown): void {
    if (this.#isStopped) return;
    const { log } = this.#leading;
    log.warn({ error }, 'cannot commit allocations');
    // Whoever leads next starts from what is committed.
    if (error instanceof StoreError && isLeadershipError(error)) return;
    log.warn({}, 'restarting the allocator');
    this.#lane = undefined;
    void this.kill();
  }
}

function isLeadershipError(error: StoreError): boolean {
  return error.code === 'NOT_LEADER' || error.code === 'LEADERSHIP_LOST';
}

/** One write for each task of an answer; a task that is over by now needs none. */
function taskWrites(
  message: Extract<FromAllocator, { t: 'tasks' }>,
  { networks, tasks }: AllocationMirror,
): Write[] {
  const ids = message.networks.map((number) => networks.at(number)?.id ?? '');
  const writes: Write[] = [];
  for (const [i, number] of message.tasks.entries()) {
    const id = tasks.idOf(number);
    if (id === '') continue;
    const addresses = ids.map((networkId, j) => {
      const text = message.addresses[i * ids.length + j] ?? '';
      return { networkId, addresses: text === '' ? [] : text.split(',') };
    });
    writes.push({ op: 'task', id, addresses });
  }
  return writes;
}
