/**
 * The manager's end of the links: which nodes are connected, and clients for calling them.
 *
 * An idle link is only a TLS socket with TCP keepalive. HTTP/2 starts with the first call.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { TLSSocket } from 'node:tls';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { CallOptions, ServiceClient, ServiceName } from '../../../shared/rpc/service.ts';
import type { LinkHello } from '../../../shared/wire/gen/link.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { Log } from '../../log.ts';
import { Channel } from '../rpc/client.ts';
import { LINK } from '../rpc/connection.ts';
import type { LinkPeer } from '../rpc/admission.ts';
import { readHello } from './hello.ts';
import { noLink, nodeName } from './no-link.ts';
import { closeAfterOldRoot } from './old-root.ts';

/** A node may have several links: one that died behind NAT is noticed later than its replacement arrives. */
const LINKS_PER_NODE_MAX = 4;

/** How many nodes `askAll` calls in one turn of the event loop, which raft shares. */
const CALLS_PER_TURN = 32;

/** What a node said about itself. It is the node's own claim. */
export type LinkedNode = LinkHello & { readonly nodeId: string };

export type Answers<T> = {
  readonly answers: ReadonlyMap<string, T>;
  /** The nodes without an answer. Each error's message names the node and the cause. */
  readonly silent: ReadonlyMap<string, RpcError>;
};

export type NodeLinksOptions = {
  /** The cluster's record of a node, for messages. */
  readonly node: (nodeId: string) => Node | undefined;
  readonly isRemoved: (nodeId: string) => boolean;
  readonly log: Log;
};

type Link = {
  readonly socket: TLSSocket;
  readonly expiresMs: number;
  /** Undefined until the greeting has arrived. */
  node?: LinkedNode;
  channel?: Channel;
};

/** Listens to an idle link, on which a node has nothing to send. */
function destroySocket(this: TLSSocket): void {
  this.destroy();
}

function closeWhenIdle({ channel, socket }: Link): void {
  if (channel === undefined) socket.destroy();
  else channel.whenIdle(() => socket.destroy());
}

export class NodeLinks {
  readonly #options: NodeLinksOptions;
  /** By node ID, oldest first. */
  readonly #links = new Map<string, readonly Link[]>();
  readonly #listeners = new Set<(nodeId: string) => void>();
  #isStopped = false;

  constructor(options: NodeLinksOptions) {
    this.#options = options;
  }

  /** Takes a connection from the listener, which has verified the peer. */
  readonly accept = (socket: TLSSocket, { nodeId, expiresMs }: LinkPeer): void => {
    if (this.#isStopped || this.#options.isRemoved(nodeId)) return void socket.destroy();
    const link: Link = { socket, expiresMs };
    const all = [...(this.#links.get(nodeId) ?? []), link];
    for (const old of all.splice(0, all.length - LINKS_PER_NODE_MAX)) old.socket.destroy();
    this.#links.set(nodeId, all);
    socket.setKeepAlive(true, LINK.keepaliveMs).setNoDelay(true);
    socket.once('close', () => this.#forget(nodeId, link));
    void this.#greet(nodeId, link);
  };

  get(nodeId: string): LinkedNode | undefined {
    return this.#current(nodeId)?.node;
  }

  /** The linked nodes; with `service`, those that serve it. */
  list(service?: ServiceName): readonly LinkedNode[] {
    return [...this.#links.keys()]
      .flatMap((nodeId) => this.get(nodeId) ?? [])
      .filter(({ services }) => service === undefined || services.includes(service));
  }

  /** Calls `listener` when a node's link has opened or closed. Returns the function that stops it. */
  watch(listener: (nodeId: string) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * A client for the node's current link. Get a new one for each call. Answers are limited in size, but
   * their content is the node's claim: check it before use.
   *
   * @throws RpcError with a message for the user, which names the node, the cause and the fix.
   */
  client<S extends ServiceName>(nodeId: string, service: S): ServiceClient<S> {
    const link = this.#current(nodeId);
    if (link?.node?.services.includes(service) !== true) {
      throw noLink(nodeId, this.#options.node(nodeId), link?.node);
    }
    const { socket } = link;
    const take = (): TLSSocket => socket.off('data', destroySocket);
    link.channel ??= new Channel({ to: 'node', nodeId, take }, () => socket.destroy());
    return link.channel.service(service);
  }

  /** Calls many nodes at once. `ask` passes `options` to its call. Resolves by the deadline. */
  async askAll<S extends ServiceName, T>(
    nodeIds: Iterable<string>,
    service: S,
    ask: (client: ServiceClient<S>, options: CallOptions, nodeId: string) => Promise<T>,
    { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal?: AbortSignal },
  ): Promise<Answers<T>> {
    const answers = new Map<string, T>();
    const silent = new Map<string, RpcError>();
    const endMs = performance.now() + timeoutMs;
    const askOne = async (nodeId: string): Promise<void> => {
      let client: ServiceClient<S> | undefined;
      try {
        client = this.client(nodeId, service);
        // A signal of its own: thousands of listeners on one signal cause a warning.
        const own = signal && { signal: AbortSignal.any([signal]) };
        const options = { timeoutMs: Math.max(1, endMs - performance.now()), ...own };
        answers.set(nodeId, await ask(client, options, nodeId));
      } catch (error) {
        const isNamed = client === undefined && error instanceof RpcError;
        silent.set(nodeId, isNamed ? error : this.#failure(nodeId, error));
      }
    };
    const calls: Promise<void>[] = [];
    for (const nodeId of new Set(nodeIds)) {
      if (calls.push(askOne(nodeId)) % CALLS_PER_TURN === 0) await nextTurn();
    }
    await Promise.all(calls);
    return { answers, silent };
  }

  /** Closes a node's links and ends their calls. */
  close(nodeId: string): void {
    for (const { socket } of this.#links.get(nodeId) ?? []) socket.destroy();
  }

  /** Closes every link after its calls. Nodes dial again, and the new root verifies their certificates. */
  rootChanged(): void {
    for (const link of [...this.#links.values()].flat()) {
      closeAfterOldRoot(link.socket);
      closeWhenIdle(link);
    }
  }

  stop(): void {
    this.#isStopped = true;
    for (const nodeId of this.#links.keys()) this.close(nodeId);
  }

  async #greet(nodeId: string, link: Link): Promise<void> {
    try {
      link.node = { ...(await readHello(link.socket)), nodeId };
    } catch (error) {
      this.#options.log.debug({ error, node: nodeId }, 'refused a link');
      return;
    }
    link.socket.on('data', destroySocket);
    // New calls use this link, so those with the node's earlier certificates are no longer needed.
    const links = this.#links.get(nodeId) ?? [];
    for (const earlier of links.slice(0, Math.max(0, links.indexOf(link)))) {
      if (earlier.expiresMs !== link.expiresMs) closeWhenIdle(earlier);
    }
    this.#changed(nodeId);
  }

  #failure(nodeId: string, cause: unknown): RpcError {
    const name = nodeName(nodeId, this.#options.node(nodeId));
    const code = cause instanceof RpcError ? cause.code : Code.UNKNOWN;
    const text = cause instanceof Error ? cause.message : String(cause);
    const what = code === Code.DEADLINE_EXCEEDED ? 'did not answer in time' : `failed: ${text}`;
    return new RpcError(code, `node ${name} ${what}`, { cause });
  }

  #current(nodeId: string): Link | undefined {
    const links = this.#links.get(nodeId) ?? [];
    for (const { socket, expiresMs } of links) if (expiresMs < Date.now()) socket.destroy();
    return links.findLast(({ node, socket }) => node !== undefined && !socket.destroyed);
  }

  #forget(nodeId: string, link: Link): void {
    link.channel?.close(new RpcError(Code.UNAVAILABLE, 'the connection to the node was lost'));
    const rest = (this.#links.get(nodeId) ?? []).filter((other) => other !== link);
    if (rest.length === 0) this.#links.delete(nodeId);
    else this.#links.set(nodeId, rest);
    if (link.node !== undefined) this.#changed(nodeId);
  }

  #changed(nodeId: string): void {
    for (const listener of this.#listeners) listener(nodeId);
  }
}
