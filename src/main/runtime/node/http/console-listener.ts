/** The TCP port of a manager's HTTP API. It is open only while the node is a manager. */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:net';
import { createSecureContext } from 'node:tls';
import { hostPort } from '../../../../shared/kit/host-port.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import type { ConsoleTls } from '../../../../shared/lanes/http.ts';
import type { Component } from '../../../base/kit/components.ts';
import type { Log } from '../../../log.ts';
import type { Credentials } from '../../../cluster/rpc/listener.ts';
import type { HttpThread } from './http-thread.ts';
import type { GetListenerResponse } from '../../../../shared/wire/gen/console.ts';

type CertificateFiles = { readonly cert: string; readonly key: string };

export type ConsoleSettings = {
  readonly host: string;
  readonly port: number;
  /** The operator did not name the address, so the node starts without it if it cannot be opened. */
  readonly isDefault: boolean;
  /** `node`: with the node's own certificate. Undefined: plain HTTP, which is for loopback only. */
  readonly tls?: 'node' | CertificateFiles | undefined;
};

export type ConsoleListenerOptions = {
  readonly settings: ConsoleSettings;
  readonly thread: HttpThread;
  readonly isManager: () => boolean;
  readonly credentials: () => Credentials;
  readonly log: Log;
};

/** How often certificate files are read again, so that a renewal needs no restart. */
const RELOAD_MS = 60_000;

async function readCertificate(files: CertificateFiles): Promise<ConsoleTls> {
  try {
    const tls = {
      cert: await readFile(files.cert, 'utf8'),
      key: await readFile(files.key, 'utf8'),
    };
    if (tls.cert === '' || tls.key === '') throw new Error('a file is empty');
    createSecureContext(tls);
    return tls;
  } catch (error) {
    throw new Error(
      `cannot load the certificate ${files.cert} with the key ${files.key}: ${whyOf(error)}. Check --console-cert and --console-key`,
      { cause: error },
    );
  }
}

export class ConsoleListener implements Component {
  readonly name = 'HTTP listener';
  readonly #options: ConsoleListenerOptions;
  #server: Server | undefined;
  #fromFiles: ConsoleTls | undefined;
  #reloading: NodeJS.Timeout | undefined;
  #problem = 'the manager has not opened its HTTP listener yet; try again';
  #isRunning = false;
  /** The port is tried once for each time that the node becomes a manager. */
  #isWanted = false;
  /** Keeps changes of the role in order. */
  #changing: Promise<void> = Promise.resolve();

  constructor(options: ConsoleListenerOptions) {
    this.#options = options;
  }

  /** Undefined while the port is closed. */
  get port(): number | undefined {
    const address = this.#server?.address();
    return typeof address === 'object' ? address?.port : undefined;
  }

  readonly describe = (): GetListenerResponse => {
    const { host, tls = 'none' } = this.#options.settings;
    const { port = 0 } = this;
    const problem = port === 0 ? this.#problem : '';
    return { host, port, tls: typeof tls === 'string' ? tls : 'files', problem };
  };

  async start(): Promise<void> {
    const { settings, log } = this.#options;
    const { tls: files } = settings;
    if (typeof files === 'object') this.#fromFiles = await readCertificate(files);
    this.#isRunning = true;
    const opened = this.#followRole();
    this.#changing = opened.catch(() => undefined);
    try {
      await opened;
    } catch (error) {
      this.#isRunning = settings.isDefault;
      if (!settings.isDefault) throw error;
      log.warn({}, whyOf(error));
    }
    if (typeof files !== 'object') return;
    this.#reloading = setInterval(() => void this.#reload(files), RELOAD_MS);
  }

  roleChanged(): void {
    this.#changing = this.#changing
      .then(() => this.#followRole())
      .catch((error: unknown) => this.#options.log.warn({}, whyOf(error)));
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    clearInterval(this.#reloading);
    this.roleChanged();
    await this.#changing;
  }

  async #reload(files: CertificateFiles): Promise<void> {
    try {
      this.#fromFiles = await readCertificate(files);
    } catch (error) {
      this.#options.log.warn({}, `${whyOf(error)}; the previous certificate stays in use`);
    }
  }

  #tls(): ConsoleTls | undefined {
    if (this.#options.settings.tls !== 'node') return this.#fromFiles;
    const { certificatePem, keyPem } = this.#options.credentials();
    return { cert: certificatePem, key: keyPem };
  }

  async #followRole(): Promise<void> {
    const { settings, thread, isManager, log } = this.#options;
    const isWanted = this.#isRunning && isManager();
    if (isWanted === this.#isWanted) return;
    this.#isWanted = isWanted;
    if (!isWanted) {
      this.#server?.close();
      this.#server = undefined;
      return;
    }
    const { host, port } = settings;
    // Keepalive ends the streams of a client that has vanished.
    const options = { pauseOnConnect: true, keepAlive: true, keepAliveInitialDelay: 60_000 };
    const server = createServer({ ...options, noDelay: true }, (socket) =>
      thread.serve(socket, { tls: this.#tls() }),
    );
    try {
      await once(server.listen({ host, port }), 'listening');
    } catch (error) {
      this.#problem = `cannot serve the HTTP API at ${hostPort(host, port)}: ${whyOf(error)}. Choose another address with --listen-console, or none`;
      throw new Error(this.#problem, { cause: error });
    }
    server.on('error', (error) => log.error({ error, port }, 'cannot accept a connection'));
    this.#server = server;
  }
}
