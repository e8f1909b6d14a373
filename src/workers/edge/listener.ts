/** One listening address of the proxy. If it cannot be opened, that is reported and retried (EDG12). */
import type { Server, Socket } from 'node:net';
import { createBatchServer } from '../../shared/host/listeners/batch-accept.ts';
import type { Listeners } from '../../shared/host/listeners/listeners.ts';
import { codeOf, whyOf } from '../../shared/kit/why.ts';
import type { ListenAddress } from '../../shared/lanes/edge.ts';
import type { EdgeListener } from '../../shared/wire/gen/edge.ts';

const RETRY_MS = 2000;

const REASONS: Readonly<Record<string, string>> = {
  EADDRINUSE: 'the port is in use',
  EACCES: 'permission denied; ports below 1024 need root or CAP_NET_BIND_SERVICE',
  EADDRNOTAVAIL: 'the host does not have this address',
};

export type ListenerOptions = {
  readonly listeners: Listeners;
  readonly onConnection: (socket: Socket) => void;
  readonly onChange: () => void;
};

export class Listener {
  /** Undefined until the first try has ended, and for `::1` on a host without IPv6. */
  state: EdgeListener | undefined;
  /** Resolves after the first try. */
  readonly opened: Promise<void>;
  readonly #scheme: 'http' | 'https';
  readonly #options: ListenerOptions;
  #server: Server | undefined;
  #retry: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(scheme: 'http' | 'https', address: ListenAddress, options: ListenerOptions) {
    this.#scheme = scheme;
    this.#options = options;
    this.opened = this.#open(address);
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#retry);
    this.#server?.close();
  }

  async #open({ host, port }: ListenAddress): Promise<void> {
    const { listeners, onConnection } = this.#options;
    const server = createBatchServer(onConnection);
    try {
      const bound = await listeners.listen(this.#scheme, server, { host, port, backlog: 4096 });
      this.#server = server;
      if (this.#isClosed) server.close();
      else this.#report({ host, port: bound }, '');
    } catch (error) {
      const code = String(codeOf(error));
      const lacksIpv6 = code === 'EAFNOSUPPORT' || code === 'EADDRNOTAVAIL';
      if (this.#isClosed || (lacksIpv6 && host === '::1')) return;
      if (lacksIpv6 && host === '::') return this.#open({ host: '0.0.0.0', port });
      this.#report({ host, port }, REASONS[code] ?? whyOf(error));
      this.#retry = setTimeout(() => void this.#open({ host, port }), RETRY_MS);
    }
  }

  #report(address: ListenAddress, error: string): void {
    if (this.state?.error === error) return;
    this.state = { scheme: this.#scheme, ...address, error };
    this.#options.onChange();
  }
}
