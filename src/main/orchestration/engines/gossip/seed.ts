/**
 * Lets Docker Engines discover each other. Each engine dials port 7946 of every manager to join the gossip cluster,
 * and knows only its own containers until it has joined. A Skein manager does not gossip: it forwards the
 * connection, unread, to another engine. After that the engines communicate directly.
 */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { Log } from '../../../log.ts';
import { IGNORE_TASKS } from '../../../cluster/store/interest.ts';
import type { Commit, Store } from '../../../cluster/store/transaction.ts';
import { type Engine, engineOf, isSeedWanted, targetsFor } from './core/choose.ts';

export const GOSSIP = {
  /** Fixed in Docker Engine. */
  port: 7946,
  /** The retry interval if the port is in use. */
  retryMs: 60_000,
  /** Each engine exchanges a few hundred bytes once a minute. */
  connections: 64,
  connectMs: 2000,
  lifetimeMs: 10_000,
  bytes: 1 << 20,
} as const;

export type GossipSeedOptions = {
  readonly store: Pick<Store, 'view' | 'watch'>;
  /** The address to listen on. */
  readonly host: string;
  readonly randBelow: (limit: number) => number;
  readonly log: Log;
  /** Overrides the gossip port, for tests. */
  readonly port?: number;
};

export class GossipSeed {
  readonly #options: GossipSeedOptions;
  readonly #open = new Set<Socket>();
  #server: Server | undefined;
  #unwatch: (() => void) | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: GossipSeedOptions) {
    this.#options = options;
  }

  get #port(): number {
    return this.#options.port ?? GOSSIP.port;
  }

  /** Listens whenever engines need a seed. */
  start(): void {
    this.#unwatch = this.#options.store.watch((commit) => {
      if (concernsEngines(commit)) this.#settle();
    }, IGNORE_TASKS);
    this.#timer = setInterval(() => this.#settle(), GOSSIP.retryMs);
    this.#timer.unref();
    this.#settle();
  }

  stop(): void {
    this.#unwatch?.();
    clearInterval(this.#timer);
    this.#release();
  }

  #engines(): readonly Engine[] {
    return this.#options.store.view((view) =>
      [...view.nodes.all()].flatMap((node) => engineOf(node) ?? []),
    );
  }

  #settle(): void {
    const isWanted = isSeedWanted(this.#engines(), ownAddresses());
    if (!isWanted) this.#release();
    else if (this.#server === undefined) this.#listen();
  }

  /** Closes immediately: an engine that joins on this host is about to bind the port. */
  #release(): void {
    this.#server?.close();
    this.#server = undefined;
    for (const socket of this.#open) socket.destroy();
  }

  #listen(): void {
    const { host, log } = this.#options;
    const server = createServer({ allowHalfOpen: true }, (caller) => this.#pass(caller));
    server.maxConnections = GOSSIP.connections;
    server.on('error', (error) => {
      // The port may belong to an engine, which is a seed itself.
      log.info(
        { error: error.message, port: this.#port },
        'cannot listen on the gossip port; Docker Engines cannot discover each other through this manager',
      );
      if (this.#server === server) this.#server = undefined;
    });
    server.listen(this.#port, host);
    this.#server = server;
  }

  /** Forwards the caller to the first engine that accepts. */
  #pass(caller: Socket): void {
    this.#guard(caller);
    const from = (caller.remoteAddress ?? '').replace(/^::ffff:/, '');
    const targets = targetsFor(from, this.#engines(), this.#options.randBelow);
    const tryNext = (): void => {
      const host = targets.pop();
      if (host === undefined || caller.destroyed) {
        caller.destroy();
        return;
      }
      const target = connect({ host, port: this.#port, allowHalfOpen: true });
      this.#guard(target);
      const timer = setTimeout(() => target.destroy(), GOSSIP.connectMs);
      target.once('connect', () => {
        target.off('close', tryNext);
        pipeBoth(caller, target);
      });
      target.once('close', tryNext);
      target.once('close', () => clearTimeout(timer));
      target.once('connect', () => clearTimeout(timer));
    };
    tryNext();
  }

  /** Limits the socket's lifetime, and keeps its errors from crashing the process. */
  #guard(socket: Socket): void {
    this.#open.add(socket);
    const timer = setTimeout(() => socket.destroy(), GOSSIP.lifetimeMs);
    socket.on('error', () => socket.destroy());
    socket.once('close', () => {
      clearTimeout(timer);
      this.#open.delete(socket);
    });
  }
}

function pipeBoth(a: Socket, b: Socket): void {
  for (const [from, to] of [
    [a, b],
    [b, a],
  ] as const) {
    from.on('data', () => from.bytesRead > GOSSIP.bytes && from.destroy());
    from.pipe(to);
    from.once('close', () => to.destroy());
  }
}

/** Whether an engine was added or removed, or changed its address. */
function concernsEngines({ changes }: Commit): boolean {
  return changes.some((change) => {
    if (change.kind !== 'node' || engineOf(change.object) === undefined) return false;
    return change.action !== 'update' || change.old.status.addr !== change.object.status.addr;
  });
}

const ownAddresses = (): ReadonlySet<string> =>
  new Set(Object.values(networkInterfaces()).flatMap((list) => (list ?? []).map((i) => i.address)));
