/** The node's end of the links: one connection to each manager, on which the node serves gRPC services. */
import { connect as connectHttp2 } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import type { TLSSocket } from 'node:tls';
import manifest from '../../../../package.json' with { type: 'json' };
import { backoffMs } from '../../../shared/kit/backoff.ts';
import { LinkHello } from '../../../shared/wire/gen/link.ts';
import type { Log } from '../../log.ts';
import { type Caller, type Identity, Role } from '../rpc/authorise.ts';
import { dial, isHostSilent, LINK, SERVER_NAMES } from '../rpc/connection.ts';
import { frame } from '../rpc/frames.ts';
import type { Credentials } from '../rpc/listener.ts';
import type { Implementation } from '../rpc/service.ts';
import { subjectField } from '../../base/x509/chains.ts';
import { LinkServer } from './link-server.ts';
import { closeAfterOldRoot } from './old-root.ts';

/** The delay before the next dial is random, below a bound that doubles. A link that lasted resets it. */
const REDIAL = { firstMs: 500, maxMs: 8000, lastedMs: 10_000 } as const;

export type ManagerLinksOptions = {
  readonly services: readonly Implementation[];
  /** The node's current identity. Call `reconnect` when it has changed. */
  readonly identity: () => Identity & { readonly credentials: Credentials };
  /** Whether a node is still a manager; a demoted one keeps its certificate. `setManagers` asks again. */
  readonly isManager?: (nodeId: string) => boolean;
  /** Sessions reconnect within this time. Links are less urgent, and use the window after it. */
  readonly reconnectWindowMs?: () => number;
  readonly randBelow: (limit: number) => number;
  readonly log: Log;
};

/** `host:port`, or the absolute path of the control socket of the node's own manager. */
type Address = string;

const isLocal = (address: Address): boolean => address.startsWith('/');

const closeOf = (socket: TLSSocket): Promise<void> =>
  socket.destroyed ? Promise.resolve() : new Promise((resolve) => socket.once('close', resolve));

type Link = {
  readonly address: Address;
  readonly managerId: string;
  /** The root CA that has verified the manager. */
  readonly rootPem: string;
  /** Aborted when the node dials a replacement. */
  readonly dialer: AbortSignal;
};

export class ManagerLinks {
  readonly #options: ManagerLinksOptions;
  readonly #dialers = new Map<Address, AbortController>();
  /** Includes replaced links, which stay open for their calls. */
  readonly #open = new Map<TLSSocket, Link>();
  /** Created with the first call. */
  #server: LinkServer | undefined;
  #isStopped = false;

  constructor(options: ManagerLinksOptions) {
    this.#options = options;
  }

  /** Keeps a link to each of these managers, and closes all others. */
  setManagers(addresses: readonly Address[]): void {
    for (const [address, dialer] of this.#dialers) {
      if (addresses.includes(address)) continue;
      dialer.abort();
      this.#dialers.delete(address);
    }
    for (const [socket, { address, managerId }] of this.#open) {
      if (!addresses.includes(address) || this.#options.isManager?.(managerId) === false)
        socket.destroy();
    }
    for (const address of addresses) {
      if (this.#isStopped || this.#dialers.has(address)) continue;
      const dialer = new AbortController();
      this.#dialers.set(address, dialer);
      void this.#keep(address, dialer.signal);
    }
  }

  /** Dials again with the current certificate and root. Each manager closes the earlier link when its calls have ended. */
  reconnect(): void {
    const addresses = [...this.#dialers.keys()];
    // The link to the node's own manager uses no certificate.
    for (const address of addresses.filter((each) => !isLocal(each))) {
      this.#dialers.get(address)?.abort();
      this.#dialers.delete(address);
    }
    const { rootPem } = this.#options.identity().credentials;
    for (const [socket, link] of this.#open) {
      if (link.rootPem !== rootPem && !isLocal(link.address)) closeAfterOldRoot(socket);
    }
    this.setManagers(addresses);
  }

  stop(): void {
    this.#isStopped = true;
    this.setManagers([]);
    this.#server?.stop();
  }

  async #keep(address: Address, signal: AbortSignal): Promise<void> {
    const { log, randBelow, reconnectWindowMs } = this.#options;
    for (let retries = 0; !signal.aborted; retries += 1) {
      try {
        const socket = await this.#dial(address, signal);
        const openedMs = performance.now();
        await this.#hold(socket, address, signal);
        if (performance.now() - openedMs > REDIAL.lastedMs) retries = 0;
      } catch (error) {
        if (isHostSilent(error)) retries = 0;
        // The agent already reports managers that it cannot reach.
        if (!signal.aborted) log.debug({ error, manager: address }, 'cannot open a link');
      }
      const windowMs = reconnectWindowMs?.() ?? 0;
      const turnMs = windowMs === 0 ? 0 : windowMs + randBelow(windowMs);
      await sleep(turnMs + backoffMs(REDIAL, retries, randBelow), undefined, { signal }).catch(
        () => undefined,
      );
    }
  }

  #dial(address: Address, signal: AbortSignal): Promise<TLSSocket> {
    // With h2 on offer, a manager without links completes the handshake and logs no failure.
    const protocols = [LINK.protocol, 'h2'];
    if (isLocal(address)) return dial({ to: 'socket', path: address, protocols }, signal);
    const { credentials: identity } = this.#options.identity();
    return dial({ to: 'manager', address, rootPem: identity.rootPem, identity, protocols }, signal);
  }

  /** Resolves when the connection has ended. The signal does not close a link that is being served. */
  async #hold(socket: TLSSocket, address: Address, signal: AbortSignal): Promise<void> {
    const close = (): void => void (this.#open.has(socket) || socket.destroy());
    signal.addEventListener('abort', close, { once: true });
    try {
      signal.throwIfAborted();
      const manager = this.#managerAt(socket, address);
      socket.setKeepAlive(true, LINK.keepaliveMs);
      if (socket.alpnProtocol === LINK.protocol) await this.#serve(socket, manager, signal);
      else await waitForRestart(socket);
    } finally {
      signal.removeEventListener('abort', close);
      close();
    }
  }

  /** @throws Error unless the verified certificate is that of a manager of this cluster. */
  #managerAt(socket: TLSSocket, address: Address): Caller {
    const { nodeId, organization } = this.#options.identity();
    const common = { organization, remoteAddress: address, forwardedBy: undefined };
    if (isLocal(address)) return { ...common, nodeId, roles: [Role.MANAGER], local: true };
    const leaf = socket.getPeerX509Certificate();
    const field = (name: 'CN' | 'O' | 'OU'): readonly string[] =>
      leaf === undefined ? [] : subjectField(leaf, name);
    const managerId = field('CN').at(0) ?? '';
    const isOurs = field('OU').includes(Role.MANAGER) && field('O').at(0) === organization;
    if (!isOurs || this.#options.isManager?.(managerId) === false) {
      throw new Error(`${address} is not a manager of this cluster`);
    }
    return { ...common, nodeId: managerId, roles: field('OU'), local: false };
  }

  async #serve(socket: TLSSocket, manager: Caller, signal: AbortSignal): Promise<void> {
    const { nodeId: managerId, remoteAddress: address } = manager;
    const [other] =
      [...this.#open].find(
        ([{ destroyed }, link]) =>
          link.managerId === managerId && !link.dialer.aborted && !destroyed,
      ) ?? [];
    if (other !== undefined) {
      // A second address of a manager that is linked already.
      socket.destroy();
      return await closeOrAbort(other, signal);
    }
    const { services, identity, log } = this.#options;
    const names = services.map(({ service }) => service);
    const hello = { version: manifest.version, services: names };
    socket.write(frame(LinkHello.encode(hello)));
    socket.once('data', (first: Buffer) => {
      socket.pause().unshift(first);
      (this.#server ??= new LinkServer(services, log)).serve(socket, manager);
    });
    const { rootPem } = identity().credentials;
    this.#open.set(socket, { address, managerId, rootPem, dialer: signal });
    await closeOf(socket);
    this.#open.delete(socket);
  }
}

function closeOrAbort(socket: TLSSocket, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      socket.off('close', done);
      signal.removeEventListener('abort', done);
      resolve();
    };
    socket.once('close', done);
    signal.addEventListener('abort', done, { once: true });
  });
}

/**
 * Holds an idle HTTP/2 connection to a manager that has no links, such as a Docker Engine. That
 * needs no polling, and an upgrade is noticed at once, because it closes the connection.
 */
function waitForRestart(socket: TLSSocket): Promise<void> {
  const session = connectHttp2(`https://${SERVER_NAMES.MANAGER}`, {
    createConnection: () => socket,
  });
  session.on('error', () => socket.destroy());
  return closeOf(socket);
}
